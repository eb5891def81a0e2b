# A temporary pod that mounts one volume, for restoring a backup. See docs/operating/deployment.md.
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
      image: drafty:0.1.0
      command: [sleep, infinity]
      # A restore needs as much memory as a node.
      resources:
        requests: { cpu: 100m, memory: 2Gi }
      securityContext:
        readOnlyRootFilesystem: true
        allowPrivilegeEscalation: false
        capabilities: { drop: [ALL] }
      volumeMounts:
        - { name: data, mountPath: /data }
  volumes:
    - name: data
      persistentVolumeClaim: { claimName: claim-name }
