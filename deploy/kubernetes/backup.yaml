# A daily backup. Files are named after the weekday, so the last seven are kept.
apiVersion: v1
kind: PersistentVolumeClaim
metadata: { name: drafty-backup, namespace: drafty }
spec:
  accessModes: [ReadWriteOnce]
  resources:
    requests: { storage: 20Gi }
---
apiVersion: batch/v1
kind: CronJob
metadata: { name: drafty-backup, namespace: drafty }
spec:
  schedule: "0 3 * * *"
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      activeDeadlineSeconds: 3600
      template:
        spec:
          restartPolicy: Never
          automountServiceAccountToken: false
          enableServiceLinks: false
          securityContext:
            runAsNonRoot: true
            runAsUser: 65532
            runAsGroup: 65532
            fsGroup: 65532
            seccompProfile: { type: RuntimeDefault }
          containers:
            - name: backup
              image: drafty:0.6.0
              command: [/bin/sh, -c, 'exec drafty backup "/backups/`date +%a`.backup"']
              env:
                - { name: DRAFTY_SERVER, value: "drafty-client.drafty.svc:9001" }
                - { name: DRAFTY_TLS_CA, value: /etc/drafty/ca.pem }
                - { name: DRAFTY_TOKEN_FILE, value: /etc/drafty/backup.token }
              resources:
                requests: { cpu: 100m, memory: 256Mi }
              securityContext:
                readOnlyRootFilesystem: true
                allowPrivilegeEscalation: false
                capabilities: { drop: [ALL] }
              volumeMounts:
                - { name: backups, mountPath: /backups }
                - { name: secrets, mountPath: /etc/drafty, readOnly: true }
          volumes:
            - name: backups
              persistentVolumeClaim: { claimName: drafty-backup }
            - name: secrets
              secret: { secretName: drafty-backup, defaultMode: 0440 }
