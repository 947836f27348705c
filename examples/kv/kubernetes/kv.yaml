# A cluster of three kv nodes. It is examples/production/counter.yaml with another name and one more flag, so
# docs/kubernetes.md applies. It needs the Secret kv. statefulset.sh, one folder up, runs the flags below.

# Gives every pod a name of its own: kv-0.kv, kv-1.kv, ..
apiVersion: v1
kind: Service
metadata:
  name: kv
  labels: {app: kv}
spec:
  clusterIP: None
  # The nodes must find each other before any of them is ready.
  publishNotReadyAddresses: true
  selector: {app: kv}
  ports:
    - {name: raft, port: 5000}
---
# For clients: any pod that is ready.
apiVersion: v1
kind: Service
metadata:
  name: kv-client
  labels: {app: kv}
spec:
  selector: {app: kv}
  ports:
    - {name: http, port: 80, targetPort: http}
---
# When machines are drained, one pod at a time has to go.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: kv
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app: kv}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: kv
  labels: {app: kv}
spec:
  serviceName: kv
  replicas: 3
  # The first start needs all three at the same time.
  podManagementPolicy: Parallel
  # Between two pods of a rolling restart: for so long, DNS may still tell the old address of the last one.
  minReadySeconds: 30
  selector:
    matchLabels: {app: kv}
  template:
    metadata:
      labels: {app: kv}
    spec:
      # The stop delay and the drain timeout below, and time to hand leadership over.
      terminationGracePeriodSeconds: 45
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      # Two nodes on one machine fail together.
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {app: kv}
      containers:
        - name: kv
          image: kv:1
          args:
            - --id-from-host-name
            - --raft-addr=0.0.0.0:5000
            - --advertise-addr=kv-{ordinal}.kv:5000
            - --http-addr=0.0.0.0:8000
            - --ops-addr=0.0.0.0:9000
            # The nodes that create the cluster. The list stays as it is when you scale.
            - --peer=kv-0.kv:5000
            - --peer=kv-1.kv:5000
            - --peer=kv-2.kv:5000
            - --data-dir=/data
            - --secret-file=/etc/kv/secret
            - --no-admin-routes
          env:
            # After SIGTERM, the pod keeps serving until the Service has stopped sending it requests.
            - {name: RAFTLINE_NODE_STOP_DELAY, value: "5s"}
            - {name: RAFTLINE_NODE_DRAIN_TIMEOUT, value: "20s"}
            # For `kubectl exec POD -- raftctl`.
            - {name: RAFTCTL_AT, value: "kv-0.kv:5000,kv-1.kv:5000,kv-2.kv:5000"}
            - {name: RAFTCTL_SECRET_FILE, value: "/etc/kv/secret"}
          ports:
            - {name: raft, containerPort: 5000}
            - {name: http, containerPort: 8000}
            - {name: ops, containerPort: 9000}
          # Takes requests: it follows a leader or leads, and its Store is up to date.
          readinessProbe:
            httpGet: {path: /ready, port: ops}
            periodSeconds: 2
            timeoutSeconds: 2
          # After a crash, redb checks its whole file before this port opens. That may take an hour here.
          startupProbe:
            httpGet: {path: /status, port: ops}
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 1800
          # Answers at all, be it ready or not: a node that waits for others must not be restarted.
          livenessProbe:
            httpGet: {path: /status, port: ops}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          resources:
            requests: {cpu: 250m, memory: 256Mi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: secret, mountPath: /etc/kv, readOnly: true}
      volumes:
        - {name: secret, secret: {secretName: kv, defaultMode: 0440}}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 10Gi}
