# Three nodes with TLS and tokens. Create the namespace and the Secret first. No pod is ready until you run
# drafty bootstrap once: see docs/operating/deployment.md#kubernetes.
apiVersion: v1
kind: Service
metadata: { name: drafty, namespace: drafty }
spec:
  clusterIP: None
  # A node becomes ready only after it has reached its peers, so their names must resolve before that.
  publishNotReadyAddresses: true
  selector: { app.kubernetes.io/name: drafty }
  ports:
    - { name: peer, port: 8001 }
    - { name: client, port: 9001 }
    - { name: https, port: 9101 }
---
# For applications: routes only to ready nodes.
apiVersion: v1
kind: Service
metadata: { name: drafty-client, namespace: drafty }
spec:
  selector: { app.kubernetes.io/name: drafty }
  ports:
    - { name: client, port: 9001 }
    - { name: https, port: 9101 }
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: { name: drafty, namespace: drafty }
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { app.kubernetes.io/name: drafty }
---
apiVersion: apps/v1
kind: StatefulSet
metadata: { name: drafty, namespace: drafty }
spec:
  serviceName: drafty
  replicas: 3
  # The default would deadlock: it waits for the first pod to be ready, which needs the others.
  podManagementPolicy: Parallel
  # A build that computes another state becomes ready, and exits some seconds later. The rollout must not move on
  # before that. Kubernetes before 1.34 ignores this setting: see
  # docs/operating/deployment.md#upgrade-under-kubernetes.
  minReadySeconds: 90
  selector:
    matchLabels: { app.kubernetes.io/name: drafty }
  template:
    metadata:
      labels: { app.kubernetes.io/name: drafty }
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        # Keeps the files private, instead of making them group-writable at each start.
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: { type: RuntimeDefault }
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: { app.kubernetes.io/name: drafty }
      containers:
        - name: drafty
          image: drafty:0.6.0
          args: [serve]
          env:
            # The node ID is the pod's ordinal plus one.
            - name: DRAFTY_NODE
              valueFrom:
                fieldRef: { fieldPath: metadata.name }
            - name: DRAFTY_NODES
              value: drafty-0.drafty.drafty.svc,drafty-1.drafty.drafty.svc,drafty-2.drafty.drafty.svc
            - { name: DRAFTY_CLUSTER_ID, value: drafty }
            - { name: DRAFTY_LISTEN, value: "0.0.0.0:8001:9001:9101" }
            - { name: DRAFTY_ACCESS_TOKENS, value: /etc/drafty/tokens.toml }
            - { name: DRAFTY_TLS_CA, value: /etc/drafty/ca.pem }
            - { name: DRAFTY_TLS_CERT, value: "/etc/drafty/node-{node}.pem" }
            - { name: DRAFTY_TLS_KEY, value: "/etc/drafty/node-{node}.key" }
          ports:
            - { name: peer, containerPort: 8001 }
            - { name: client, containerPort: 9001 }
            - { name: https, containerPort: 9101 }
          # Allows ten minutes to load the data.
          startupProbe:
            httpGet: { scheme: HTTPS, port: 9101, path: /healthz }
            periodSeconds: 2
            failureThreshold: 300
          livenessProbe:
            httpGet: { scheme: HTTPS, port: 9101, path: /healthz }
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: { scheme: HTTPS, port: 9101, path: /readyz }
            periodSeconds: 2
            timeoutSeconds: 2
          # Keeps accepting connections until every kube-proxy has stopped routing new ones to this pod.
          lifecycle:
            preStop:
              exec: { command: [sleep, "5"] }
          # No CPU limit: throttling delays heartbeats and causes elections.
          resources:
            requests: { cpu: 500m, memory: 2Gi }
            limits: { memory: 2Gi }
          securityContext:
            readOnlyRootFilesystem: true
            allowPrivilegeEscalation: false
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: data, mountPath: /data }
            - { name: secrets, mountPath: /etc/drafty, readOnly: true }
      volumes:
        - name: secrets
          secret: { secretName: drafty, defaultMode: 0440 }
  volumeClaimTemplates:
    - metadata: { name: data }
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: { storage: 10Gi }
