# Three nodes of the program of docs/production.md. They need the Secret counter. docs/kubernetes.md says how to
# run them, and what to keep for your own program.

# Gives every pod a name of its own: counter-0.counter, counter-1.counter, ..
apiVersion: v1
kind: Service
metadata:
  name: counter
  labels: {app: counter}
spec:
  clusterIP: None
  # The nodes must find each other before any of them is ready.
  publishNotReadyAddresses: true
  selector: {app: counter}
  ports:
    - {name: raft, port: 5000}
---
# For clients: any pod that is ready.
apiVersion: v1
kind: Service
metadata:
  name: counter-client
  labels: {app: counter}
spec:
  selector: {app: counter}
  ports:
    - {name: http, port: 80, targetPort: http}
---
# When machines are drained, one pod at a time has to go.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: counter
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app: counter}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: counter
  labels: {app: counter}
spec:
  serviceName: counter
  replicas: 3
  # The first start needs all three at the same time.
  podManagementPolicy: Parallel
  # Between two pods of a rolling restart: for so long, DNS may still tell the old address of the last one.
  minReadySeconds: 30
  selector:
    matchLabels: {app: counter}
  template:
    metadata:
      labels: {app: counter}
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
            matchLabels: {app: counter}
      containers:
        - name: counter
          image: counter:1
          args:
            - --id-from-host-name
            - --raft-addr=0.0.0.0:5000
            - --advertise-addr=counter-{ordinal}.counter:5000
            - --http-addr=0.0.0.0:8000
            - --ops-addr=0.0.0.0:9000
            # The nodes that create the cluster. The list stays as it is when you scale.
            - --peer=counter-0.counter:5000
            - --peer=counter-1.counter:5000
            - --peer=counter-2.counter:5000
            - --data-dir=/data
            - --secret-file=/etc/counter/secret
          env:
            # After SIGTERM, the pod keeps serving until the Service has stopped sending it requests.
            - {name: RAFTLINE_NODE_STOP_DELAY, value: "5s"}
            - {name: RAFTLINE_NODE_DRAIN_TIMEOUT, value: "20s"}
            # For `kubectl exec POD -- raftctl`.
            - {name: RAFTCTL_AT, value: "counter-0.counter:5000,counter-1.counter:5000,counter-2.counter:5000"}
            - {name: RAFTCTL_SECRET_FILE, value: "/etc/counter/secret"}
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
            - {name: secret, mountPath: /etc/counter, readOnly: true}
      volumes:
        - {name: secret, secret: {secretName: counter, defaultMode: 0440}}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 10Gi}
