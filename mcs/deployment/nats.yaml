# A single nats-server, which reads its configuration from the Secret that `mcs nats init` writes.
# `nats_objects.py` completes these objects for `mcs install` and the Helm chart.
apiVersion: v1
kind: Namespace
metadata:
  name: mcs-nats
---
apiVersion: v1
kind: Service
metadata:
  name: nats
  namespace: mcs-nats
  labels: {app.kubernetes.io/name: nats, app.kubernetes.io/part-of: mcs}
spec:
  selector: {app.kubernetes.io/name: nats}
  ports:
    - {name: nats, port: 4222, targetPort: nats}
---
# The monitoring port 8222 has no authentication, so this policy closes it. Probes still work,
# because a NetworkPolicy never blocks traffic from the pod's own node.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: nats
  namespace: mcs-nats
spec:
  podSelector:
    matchLabels: {app.kubernetes.io/name: nats}
  policyTypes: [Ingress]
  ingress:
    - ports: [{port: 4222}]
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: nats
  namespace: mcs-nats
  labels: {app.kubernetes.io/name: nats}
spec:
  serviceName: nats
  # With the default policy, a pod that fails to start is never replaced.
  podManagementPolicy: Parallel
  replicas: 1
  selector:
    matchLabels: {app.kubernetes.io/name: nats}
  template:
    metadata:
      labels: {app.kubernetes.io/name: nats}
    spec:
      automountServiceAccountToken: false
      terminationGracePeriodSeconds: 30
      securityContext:
        runAsNonRoot: true
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: nats
          image: nats:2.15.1
          workingDir: /nats
          args: ["--config", "nats.conf", "--http_port", "8222"]
          env:
            # With Go's default, the server collects garbage after every few frames of the relay.
            - {name: GOGC, value: "1200"}
            - name: MEMORY_LIMIT_MIB
              valueFrom:
                resourceFieldRef: {resource: limits.memory, divisor: 1Mi}
            # Collect garbage at 95% of the memory limit at the latest: a million bytes per MiB.
            - {name: GOMEMLIMIT, value: "$(MEMORY_LIMIT_MIB)000000B"}
          ports:
            - {name: nats, containerPort: 4222}
            - {name: monitor, containerPort: 8222}
          startupProbe:
            httpGet: {path: /healthz, port: monitor}
            periodSeconds: 2
            failureThreshold: 90
          readinessProbe:
            httpGet: {path: "/healthz?js-server-only=true", port: monitor}
          livenessProbe:
            httpGet: {path: "/healthz?js-enabled-only=true", port: monitor}
            periodSeconds: 30
          resources:
            requests: {cpu: 100m, memory: 128Mi}
            limits: {memory: 512Mi}
          securityContext:
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
            readOnlyRootFilesystem: true
          volumeMounts:
            - {name: server, mountPath: /nats}
            - {name: data, mountPath: /data}
      volumes:
        - name: server
          secret: {secretName: nats-server}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 5Gi}
