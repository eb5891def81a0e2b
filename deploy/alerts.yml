# Alerts for a cluster of drafty. Each says what is wrong and what to do; docs/operations.md says more.
# "page" is for what needs somebody now, "ticket" for what can wait until morning.
groups:
  - name: drafty
    rules:
      - alert: DraftyNodeDown
        expr: up{job="drafty"} == 0
        for: 1m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }} does not answer. The others serve on while they are a majority."
          action: "Start the node, and look at the last lines of its log."

      - alert: DraftyClusterDown
        # Then no node is left to say that it knows no leader.
        expr: max(up{job="drafty"}) == 0
        for: 30s
        labels: { severity: page }
        annotations:
          summary: "No node answers. Unless only Prometheus is cut off, nothing is served."
          action: "drafty explain says why each does not. Start them with their own directories."

      - alert: DraftyNoLeader
        expr: drafty_leader == 0
        for: 30s
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.instance }} knows no leader. If all say so, no write is served."
          action: "drafty explain says what is missing: most often, nodes that do not run or cannot reach each other."

      - alert: DraftyUnsteadyLeader
        expr: changes(drafty_term[10m]) > 3
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }} saw {{ $value }} elections in ten minutes. Clients wait during each."
          action: "Look for a slow disk, a busy machine or a bad network; else raise election_timeout_ms."

      - alert: DraftyFollowerSilent
        expr: drafty_follower_silence_seconds > 10
        for: 1m
        labels: { severity: ticket }
        annotations:
          summary: "The leader does not hear from node {{ $labels.follower }}."
          action: "drafty explain --node {{ $labels.follower }} says where it was looked for, and what came of it."

      - alert: DraftyDiskFull
        expr: drafty_disk_full == 1
        labels: { severity: page }
        annotations:
          summary: "The disk of {{ $labels.instance }} is full: it takes no writes."
          action: "Make room as the log of the node says: it may be a ulimit. Nothing is lost, and writes go on by themselves."

      - alert: DraftyDiskFillsUp
        # A snapshot needs as much as all the data, and the log may grow by as much before there is one.
        expr: drafty_disk_free_bytes > 0 and drafty_disk_free_bytes < 2 * drafty_data_bytes + 1e9
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }} has {{ $value | humanize1024 }}B left on its disk, too little for a snapshot."
          action: "Make room before writes are refused."

      - alert: DraftySlowDisk
        expr: histogram_quantile(0.9, rate(drafty_sync_duration_seconds_bucket[5m])) > 0.1
        for: 1m
        labels: { severity: ticket }
        annotations:
          summary: "One in ten syncs of {{ $labels.instance }} takes more than {{ $value | humanizeDuration }}."
          action: "Each write waits for a majority of disks. See what else uses this one."

      - alert: DraftySlowWrites
        expr: histogram_quantile(0.9, rate(drafty_request_duration_seconds_bucket{kind="write"}[5m])) > 0.5
        for: 1m
        labels: { severity: ticket }
        annotations:
          summary: "One in ten writes at {{ $labels.instance }} takes more than {{ $value | humanizeDuration }}."
          action: "The dashboard shows where the time goes: waiting for a batch, the disk, or a majority."

      - alert: DraftyHeldUp
        expr: histogram_quantile(0.9, rate(drafty_turn_duration_seconds_bucket[5m])) > 0.1
        for: 1m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }} hears nobody for {{ $value | humanizeDuration }} at a time."
          action: "Its log names what holds it up. At an election timeout it would lose its leadership."

      - alert: DraftyRefusesRequests
        expr: sum by (instance, code) (rate(drafty_requests_refused_total{code=~"busy|no_space"}[5m])) > 0
        for: 1m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }} refuses requests: {{ $labels.code }}."
          action: "busy: more is asked than it can do. no_space: its disk is full."

      - alert: DraftyCertificateEnds
        expr: drafty_certificate_end_timestamp_seconds - time() < 14 * 86400
        labels: { severity: ticket }
        annotations:
          summary: "The certificate of {{ $labels.instance }} ends in {{ $value | humanizeDuration }}."
          action: "Make a new one with drafty cert, and put it in place: the node takes it while it runs. If it is the authority that ends (drafty cert show), replace that first."
