# Prometheus alerting rules for drafty. See docs/operating/monitoring.md.
# Severity "page" needs immediate attention; "ticket" can wait for working hours.
groups:
  - name: drafty
    rules:
      - alert: DraftyNodeDown
        expr: up{job="drafty"} == 0
        for: 1m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }} is down. The cluster stays available while it has a quorum."
          action: "Check the end of the node's log and restart it."

      - alert: DraftyClusterDown
        # DraftyNoLeader cannot fire when every node is down.
        expr: max(up{job="drafty"}) == 0
        for: 30s
        labels: { severity: page }
        annotations:
          summary: "Prometheus cannot reach any node."
          action: "Run drafty explain. Restart stopped nodes with their existing data directories."

      - alert: DraftyNoLeader
        expr: drafty_leader_id == 0
        for: 30s
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.instance }} has no leader. If every node reports this, writes are unavailable."
          action: "Run drafty explain. The usual causes are stopped nodes and network partitions."

      - alert: DraftyClusterSplit
        # A node with an empty directory has no UID until it has joined.
        expr: count by (job, cluster) (group by (job, cluster, cluster_uid) (drafty_info{cluster_uid!=""})) > 1
        for: 1m
        labels: { severity: page }
        annotations:
          summary: "The nodes of cluster {{ $labels.cluster }} have {{ $value }} different UIDs, so clients may see different data."
          action: "Run drafty explain, and stop the nodes of the unwanted cluster. Keep their data directories (docs/operating/backup.md#after-a-restore)."

      - alert: DraftyFrequentElections
        expr: changes(drafty_term[10m]) > 3
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }} saw {{ $value }} elections in ten minutes."
          action: "Run drafty explain, which names slow disks, links and hosts, and check for restarting nodes."

      - alert: DraftySlowFailover
        expr: drafty_election_timeout_seconds > 4 * drafty_election_timeout_configured_seconds
        for: 2m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }} has lengthened its election timeout to {{ $value | humanizeDuration }}."
          action: "Run drafty explain, which names slow disks, links and hosts. The timeout shrinks automatically."

      - alert: DraftyFollowerUnreachable
        expr: drafty_follower_last_contact_seconds > 10
        for: 1m
        labels: { severity: ticket }
        annotations:
          summary: "The leader has lost contact with node {{ $labels.follower }}."
          action: "Run drafty explain {{ $labels.follower }} to see its address and the connection error."

      - alert: DraftyStateMismatch
        # Without the instance, so that a change of leader does not restart the timer.
        expr: max by (job, follower) (drafty_follower_state_mismatch) == 1
        for: 30s
        labels: { severity: page }
        annotations:
          summary: "Node {{ $labels.follower }} and the leader computed different states from the same log. Either may be wrong."
          action: "Stop any upgrade, keep all data directories, and see docs/operating/recovery.md#state-divergence."

      - alert: DraftyClockWrong
        expr: max by (job, member) (abs(drafty_clock_offset_seconds)) > 5
        for: 1m
        labels: { severity: ticket }
        annotations:
          summary: "The clock of node {{ $labels.member }} differs from another node's by {{ $value | humanizeDuration }}."
          action: "Run drafty explain, and check the time service (NTP). Until then, delayed jobs can run early or late."

      - alert: DraftyDiskFull
        expr: drafty_disk_full == 1
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.instance }} is rejecting writes because its disk is full."
          action: "Free disk space, or raise the ulimit named in the node's log. Writes resume automatically."

      - alert: DraftyDiskSpaceLow
        # A snapshot is as large as the data, and the log can grow by the same amount before compaction.
        expr: drafty_disk_free_bytes > 0 and drafty_disk_free_bytes < 2 * drafty_data_bytes + 1e9
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }} has {{ $value | humanize1024 }}B of free disk space, which may not fit a snapshot."
          action: "Free disk space before writes are rejected."

      - alert: DraftyQuotaNearlyFull
        expr: drafty_quota_bytes > 0 and drafty_quota_used_bytes > 0.8 * drafty_quota_bytes
        for: 1m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }} uses more than 80% of the storage quota."
          action: "Delete unneeded keys or jobs (drafty queue stats), or raise storage.quota_bytes on every voter, before writes are rejected."

      - alert: DraftyDiskHung
        # An fsync that never returns is missing from the histogram that DraftySlowDisk uses.
        expr: drafty_disk_wait_seconds > 5
        for: 30s
        labels: { severity: page }
        annotations:
          summary: "The disk of {{ $labels.instance }} has not responded for {{ $value | humanizeDuration }}."
          action: "Check the volume and the kernel log. The node resumes automatically when its disk does."

      - alert: DraftySlowDisk
        expr: histogram_quantile(0.9, rate(drafty_wal_fsync_duration_seconds_bucket[5m])) > 0.1
        for: 1m
        labels: { severity: ticket }
        annotations:
          summary: "p90 fsync latency on {{ $labels.instance }} is {{ $value | humanizeDuration }}."
          action: "Check for other workloads on this disk. Every write waits for fsync on a quorum."

      - alert: DraftySlowWrites
        expr: histogram_quantile(0.9, rate(drafty_request_duration_seconds_bucket{kind="write"}[5m])) > 0.5
        for: 1m
        labels: { severity: ticket }
        annotations:
          summary: "p90 write latency on {{ $labels.instance }} is {{ $value | humanizeDuration }}."
          action: "See the write latency breakdown on the Grafana dashboard."

      - alert: DraftySlowFailures
        # DraftySlowWrites sees only the writes that succeed. This counts, so quick rejections cannot hide timeouts.
        expr: >-
          rate(drafty_failed_request_duration_seconds_count[1m])
          - ignoring (le) rate(drafty_failed_request_duration_seconds_bucket{le="0.5"}[1m]) > 0
        for: 2m
        labels: { severity: ticket }
        annotations:
          summary: "Requests to {{ $labels.instance }} keep failing after more than half a second."
          action: "Run drafty explain, and see the error rate on the Grafana dashboard."

      - alert: DraftyEventLoopStalled
        expr: histogram_quantile(0.9, rate(drafty_event_loop_iteration_duration_seconds_bucket[5m])) > 0.1
        for: 1m
        labels: { severity: ticket }
        annotations:
          summary: "p90 event loop iteration time on {{ $labels.instance }} is {{ $value | humanizeDuration }}."
          action: "Check the node's log for the cause. A leader that stalls for an election timeout loses leadership."

      - alert: DraftyRequestsRejected
        expr: sum by (instance, code) (rate(drafty_requests_failed_total{code=~"busy|no_space"}[5m])) > 0
        for: 1m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }} is rejecting requests with {{ $labels.code }}."
          action: "For busy, reduce the load. For no_space, free disk space."

      - alert: DraftyQueueBacklogOld
        # Only the leader's view, because a node that is cut off still sees jobs that were handled long ago.
        # The second half is `for: 5m` over all queues together. If many are behind, the metrics cover whichever are oldest
        # at each scrape, and none of those may last for five minutes.
        # The last part gives a queue its own five minutes after a pause.
        expr: >-
          max by (job, database, queue) (drafty_queue_backlog_age_seconds and on (job, instance) drafty_role{role="leader"} == 1) > 15 * 60
          and on (job) min_over_time(
            max by (job) (drafty_queue_backlog_age_seconds and on (job, instance) drafty_role{role="leader"} == 1)[5m:]
          ) > 15 * 60
          unless on (job, database, queue) max_over_time(
            (drafty_queue_paused and on (job, instance) drafty_role{role="leader"} == 1)[5m:]
          ) == 1
        labels: { severity: ticket }
        annotations:
          summary: "A job in queue {{ $labels.queue }} has been waiting to start for more than 15 minutes."
          action: "Check its workers and limits (drafty queue stats). If the workers are busy, add more or raise their concurrency."

      # Raise the threshold if your jobs may take longer, or add a matcher such as {queue!="exports"}.
      - alert: DraftyQueueJobHung
        expr: >-
          max by (job, database, queue) (drafty_queue_claim_age_seconds and on (job, instance) drafty_role{role="leader"} == 1) > 60 * 60
        labels: { severity: ticket }
        annotations:
          summary: "A job in queue {{ $labels.queue }} has been running for {{ $value | humanizeDuration }}."
          action: "Find it with drafty queue list QUEUE --state claimed. If it is hung, restart its worker, which returns the job to the queue, and give listen() a timeoutMs."

      - alert: DraftyQueuePaused
        expr: max by (job, database, queue) (drafty_queue_paused and on (job, instance) drafty_role{role="leader"} == 1) == 1
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "Queue {{ $labels.queue }} has been paused for more than 5 minutes."
          action: "If the pause is no longer needed, run drafty queue resume."

      - alert: DraftyQueueFillingUp
        expr: max by (job, database, queue) (drafty_queue_used_bytes / drafty_queue_limit_bytes) > 0.5
        for: 1m
        labels: { severity: ticket }
        annotations:
          summary: "Queue {{ $labels.queue }} uses more than half of its space, and will reject enqueues when it is full."
          action: "Check its workers and failed jobs (drafty queue stats), or raise storage.quota_bytes on every voter."

      - alert: DraftyQueueSpaceLow
        # A thousand small queues can use up the space together, and each stays far below its limit until the very end.
        expr: max by (job) (drafty_queue_limit_bytes / ignoring (database, queue) group_left drafty_quota_bytes) < 0.15
        for: 1m
        labels: { severity: ticket }
        annotations:
          summary: "Other data and queues leave no queue more than 15% of the storage quota."
          action: "Look for queues without workers (drafty queue stats), or raise storage.quota_bytes on every voter, before enqueues are rejected."

      - alert: DraftyQueueMessagesFailed
        expr: max by (job, database, queue) (drafty_queue_messages{state="failed"}) > 0
        labels: { severity: ticket }
        annotations:
          summary: "Queue {{ $labels.queue }} has {{ $value }} failed jobs."
          action: "See their errors in the dashboard or with drafty queue list. Fix the cause, then run drafty queue retry. Until then, each blocks its group."

      # Not increase(): a node that restarts and replays its log would look like a counter reset.
      # The last line is for a queue with old drops that returns to the 100 reported ones, and had no series an hour ago.
      # That time alone would not do, because a restart of an idle cluster moves it forward.
      - alert: DraftyQueueMessagesDropped
        expr: >-
          max by (job, database, queue) (drafty_queue_dropped_messages_total) > 0
          unless max by (job, database, queue) (drafty_queue_dropped_messages_total)
          == max by (job, database, queue) (drafty_queue_dropped_messages_total offset 1h)
          unless time() - max by (job, database, queue) (drafty_queue_last_drop_timestamp_seconds) > 3600
        labels: { severity: ticket }
        annotations:
          summary: "Queue {{ $labels.queue }} has dropped failed jobs in the last hour, {{ $value }} in total."
          action: "They were not retried within the queue's retention (drafty queue settings). Fix the cause and retry the remaining ones."

      - alert: DraftyQueuesUnmonitored
        expr: max by (job) (drafty_unmonitored_queues) > 0
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "More than 10,000 queues are in use, so the queue alerts do not cover {{ $value }} of them."
          action: "Check all queues with drafty queue stats, and let small tenants share a queue."

      - alert: DraftyBackupOverdue
        # For daily backups. The metric is 0 until the first one, so a cluster without any fires too.
        expr: time() - max by (job) (drafty_last_backup_timestamp_seconds) > 26 * 3600
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "The cluster has had no successful backup in the last 26 hours."
          action: "Run drafty backup, and check the log of the drafty-backup timer or CronJob."

      - alert: DraftyCertificateExpiring
        # Due with a quarter of the lifetime left, or 30 days if that is less.
        expr: time() - drafty_certificate_renewal_due_timestamp_seconds > 0
        labels: { severity: ticket }
        annotations:
          summary: "The certificate of {{ $labels.instance }}, or its CA, was due for renewal {{ $value | humanizeDuration }} ago."
          action: "Issue a new certificate with drafty cert; the node reloads it without a restart. If the CA is expiring (drafty cert show), rotate it first."
