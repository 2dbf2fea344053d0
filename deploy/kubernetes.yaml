# Three independent masters that keep granting locks through rollouts and node drains. They need three nodes, and grant
# locks as soon as all three run. Each reports ready only after two minutes, so a rollout takes about seven.
# See "Kubernetes" in docs/operations.md, also for what this file was tested against.
#
#   kubectl create secret generic redlock --from-literal=password="$(openssl rand -hex 24)"
#   kubectl apply -f kubernetes.yaml
#
# The password must not end in a newline. Give it to clients in this namespace as REDLOCK_PASSWORD, and set
#
#   REDLOCK_NODES=redis://redlock-0.redlock,redis://redlock-1.redlock,redis://redlock-2.redlock
apiVersion: v1
kind: Service
metadata:
  name: redlock
spec:
  clusterIP: None # one DNS name per master; never balance load across them
  publishNotReadyAddresses: true # an unready master needs clients: they restore its locks and end its quarantine
  selector: {app: redlock}
  ports: [{name: redis, port: 6379}]
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: redlock
spec:
  maxUnavailable: 1 # a drain evicts a ready master only while both others are ready; it ignores minReadySeconds
  selector:
    matchLabels: {app: redlock}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: redlock
spec:
  serviceName: redlock
  replicas: 3 # clients list the masters, so never autoscale
  # Replace a lost master even if another is unready. In exchange, a rollout can restart one master while another is
  # unready, so change the template only while all three are ready.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {app: redlock}
  template:
    metadata:
      labels: {app: redlock}
    spec:
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 999
        runAsGroup: 999
        fsGroup: 999
        seccompProfile: {type: RuntimeDefault}
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname # topology.kubernetes.io/zone, if you have three zones
              labelSelector:
                matchLabels: {app: redlock}
      containers:
        - name: redis
          image: redis:7
          workingDir: /data
          command: [redis-server]
          # 256 MB hold about 200,000 new lock names a day. Beyond that, all masters fill together and refuse new locks:
          # see "Memory" in docs/operations.md.
          args: [--requirepass, $(REDISCLI_AUTH), --appendonly, "yes",
                 --maxmemory, 256mb, --maxmemory-policy, noeviction]
          env:
            - name: REDISCLI_AUTH # redis-cli reads it too
              valueFrom:
                secretKeyRef: {name: redlock, key: password}
          ports: [{name: redis, containerPort: 6379}]
          # A restarted master answers at once, but it does not vote until its quarantine ends, and a DNS cache can keep
          # clients from reaching it. Rollouts and drains wait for readiness; the delay applies after every restart.
          # Keep the default WithMaxTTL even for long locks: with a greater one, a rollout at this pace stops all locking.
          readinessProbe:
            initialDelaySeconds: 125 # twice the largest WithMaxTTL of any client (default 60 s), plus 5 s
            periodSeconds: 5
            timeoutSeconds: 3
            exec:
              command: [redis-cli, -e, ping]
          resources:
            requests: {cpu: 100m, memory: 512Mi}
            limits: {memory: 512Mi} # twice maxmemory, for rewrites of the append-only file
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts: [{name: data, mountPath: /data}]
  # Without a volume, locks that outlast WithMaxTTL survive a rollout only if an open client copies them.
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 2Gi}
