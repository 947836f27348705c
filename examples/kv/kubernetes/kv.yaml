# A cluster of three kv nodes. docs/kubernetes.md says how to run it, and what to keep when you put your own
# program in its place. statefulset.sh, one folder up, tests the flags below.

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
      # The node hands leadership over before it ends, which takes it a second or two.
      terminationGracePeriodSeconds: 30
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
            # The nodes that create the cluster. The list stays as it is when you scale.
            - --peer=kv-0.kv:5000
            - --peer=kv-1.kv:5000
            - --peer=kv-2.kv:5000
            - --data-dir=/data
            # For TLS between the nodes, remove the # here and at the two places below.
            # - --tls-cert=/tls/tls.crt
            # - --tls-key=/tls/tls.key
            # - --tls-ca=/tls/ca.crt
          ports:
            - {name: raft, containerPort: 5000}
            - {name: http, containerPort: 8000}
          # Takes requests: it follows a leader or leads, and its Store is up to date.
          readinessProbe:
            httpGet: {path: /ready, port: http}
            periodSeconds: 2
            timeoutSeconds: 2
          # Answers at all, be it ready or not: a node that waits for others must not be restarted.
          livenessProbe:
            httpGet: {path: /status, port: http}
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
            # - {name: tls, mountPath: /tls, readOnly: true}
      # volumes:
      #   - {name: tls, secret: {secretName: kv-tls}}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 10Gi}
