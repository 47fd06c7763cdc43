{{- /* `make chart` writes this file. */}}
{{- with (mergeOverwrite (fromJson `{"enabled": false, "image": "nats:2.15.1", "port": 4222, "openshift": false, "resources": {"requests": {"cpu": "100m", "memory": "128Mi"}, "limits": {"memory": "512Mi"}}, "pod": {}}`) (.Values.natsServer | default dict)) }}
{{- if .enabled }}
{{- if ne $.Release.Namespace "mcs-nats" }}
---
apiVersion: v1
kind: Namespace
metadata:
  name: mcs-nats
  annotations:
    helm.sh/resource-policy: keep
{{- end }}
---
apiVersion: v1
kind: Service
metadata:
  name: nats
  namespace: mcs-nats
  labels:
    app.kubernetes.io/name: nats
    app.kubernetes.io/part-of: mcs
spec:
  selector:
    app.kubernetes.io/name: nats
  ports:
  - name: nats
    port: {{ .port }}
    targetPort: nats
  type: LoadBalancer
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: nats
  namespace: mcs-nats
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: nats
  policyTypes: [Ingress]
  ingress:
  - ports:
    - port: 4222
---
apiVersion: v1
kind: ResourceQuota
metadata:
  name: nats
  namespace: mcs-nats
  labels:
    app.kubernetes.io/name: nats
    app.kubernetes.io/part-of: mcs
spec:
  hard:
    pods: 1M
  scopeSelector:
    matchExpressions:
    - scopeName: PriorityClass
      operator: In
      values: [system-cluster-critical]
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: nats
  namespace: mcs-nats
  labels:
    app.kubernetes.io/name: nats
spec:
  serviceName: nats
  podManagementPolicy: Parallel
  replicas: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: nats
  template:
    metadata:
      labels:
        app.kubernetes.io/name: nats
    spec:
      automountServiceAccountToken: false
      terminationGracePeriodSeconds: 30
      securityContext:
        runAsNonRoot: true
        seccompProfile:
          type: RuntimeDefault
        {{- if not .openshift }}
        runAsUser: 1000
        fsGroup: 1000
        {{- end }}
      containers:
      - name: nats
        image: {{ .image | quote }}
        workingDir: /nats
        args: [--config, nats.conf, --http_port, '8222']
        env:
        - name: GOGC
          value: '1200'
        - name: MEMORY_LIMIT_MIB
          valueFrom:
            resourceFieldRef:
              resource: limits.memory
              divisor: 1Mi
        - name: GOMEMLIMIT
          value: $(MEMORY_LIMIT_MIB)000000B
        ports:
        - name: nats
          containerPort: 4222
        - name: monitor
          containerPort: 8222
        startupProbe:
          httpGet:
            path: /healthz
            port: monitor
          periodSeconds: 2
          failureThreshold: 90
        readinessProbe:
          httpGet:
            path: /healthz?js-server-only=true
            port: monitor
        livenessProbe:
          httpGet:
            path: /healthz?js-enabled-only=true
            port: monitor
          periodSeconds: 30
        resources: {{ toJson .resources }}
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop: [ALL]
          readOnlyRootFilesystem: true
        volumeMounts:
        - name: server
          mountPath: /nats
        - name: data
          mountPath: /data
      volumes:
      - name: server
        secret:
          secretName: nats-server
      {{- mergeOverwrite (fromJson `{"nodeSelector": {"kubernetes.io/os": "linux"}, "priorityClassName": "system-cluster-critical"}`) (.pod | default dict) | toYaml | nindent 6 }}
  volumeClaimTemplates:
  - metadata:
      name: data
    spec:
      accessModes: [ReadWriteOnce]
      resources:
        requests:
          storage: 5Gi
{{- end }}
{{- end }}
