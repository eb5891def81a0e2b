# A temporary pod that mounts one volume, for restoring a backup.
# See docs/operating/deployment.md#restore-under-kubernetes.
apiVersion: v1
kind: Pod
metadata: { name: drafty-volume, namespace: drafty }
spec:
  restartPolicy: Never
  terminationGracePeriodSeconds: 1
  automountServiceAccountToken: false
  enableServiceLinks: false
  securityContext:
    runAsNonRoot: true
    runAsUser: 65532
    runAsGroup: 65532
    fsGroup: 65532
    fsGroupChangePolicy: OnRootMismatch
    seccompProfile: { type: RuntimeDefault }
  containers:
    - name: volume
      image: drafty:0.6.0
      command: [sleep, infinity]
      # With these, a restore checks that the old nodes have stopped.
      env:
        - name: DRAFTY_NODES
          value: drafty-0.drafty.drafty.svc,drafty-1.drafty.drafty.svc,drafty-2.drafty.drafty.svc
        - { name: DRAFTY_CLUSTER_ID, value: drafty }
        - { name: DRAFTY_TLS_CA, value: /etc/drafty/ca.pem }
        - { name: DRAFTY_TOKEN_FILE, value: /etc/drafty/backup.token }
      # A restore needs as much memory as a node.
      resources:
        requests: { cpu: 100m, memory: 2Gi }
      securityContext:
        readOnlyRootFilesystem: true
        allowPrivilegeEscalation: false
        capabilities: { drop: [ALL] }
      volumeMounts:
        - { name: data, mountPath: /data }
        - { name: secrets, mountPath: /etc/drafty, readOnly: true }
  volumes:
    - name: secrets
      secret: { secretName: drafty-backup, defaultMode: 0440 }
    - name: data
      persistentVolumeClaim: { claimName: claim-name }
