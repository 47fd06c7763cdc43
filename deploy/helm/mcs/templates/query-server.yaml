{{- /* `make chart` writes this file. */}}
{{- if .Values.scheduler.enabled }}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: mcs-query-server
  namespace: {{ .Release.Namespace | quote }}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: mcs-query-server
  namespace: {{ .Release.Namespace | quote }}
  labels:
    app.kubernetes.io/name: mcs-query-server
    app.kubernetes.io/part-of: mcs
spec:
  replicas: {{ (mergeOverwrite (fromJson `{"replicas": 1, "resources": {"requests": {"cpu": "100m", "memory": "128Mi"}, "limits": {"memory": "1Gi"}}, "options": {}}`) (.Values.queryServer | default dict)).replicas }}
  selector:
    matchLabels:
      app.kubernetes.io/name: mcs-query-server
      app.kubernetes.io/part-of: mcs
  template:
    metadata:
      labels:
        app.kubernetes.io/name: mcs-query-server
        app.kubernetes.io/part-of: mcs
    spec:
      serviceAccountName: mcs-query-server
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        seccompProfile:
          type: RuntimeDefault
      terminationGracePeriodSeconds: 30
      containers:
      - name: query-server
        image: {{ .Values.image | quote }}
        args: [query-server]
        env:
        - name: MCS_NATS
          value: {{ .Values.nats | quote }}
        - name: MCS_METRICS_PORT
          value: '9090'
        - name: MCS_LOG_FORMAT
          value: json
        {{- if .Values.scheduler.natsSecret }}
        - name: MCS_NATS_DIR
          value: /etc/mcs/nats
        {{- end }}
        {{- include "mcs.options" (mergeOverwrite (fromJson `{"replicas": 1, "resources": {"requests": {"cpu": "100m", "memory": "128Mi"}, "limits": {"memory": "1Gi"}}, "options": {}}`) (.Values.queryServer | default dict)).options | nindent 8 }}
        {{- if .Values.proxySecret }}
        envFrom:
        - secretRef:
            name: {{ .Values.proxySecret | quote }}
        {{- end }}
        ports:
        - name: metrics
          containerPort: 9090
        startupProbe:
          httpGet:
            path: /healthz
            port: metrics
          periodSeconds: 1
          timeoutSeconds: 5
          failureThreshold: 180
        livenessProbe:
          httpGet:
            path: /healthz
            port: metrics
          periodSeconds: 10
          timeoutSeconds: 10
          failureThreshold: 6
        readinessProbe:
          httpGet:
            path: /readyz
            port: metrics
          periodSeconds: 5
          timeoutSeconds: 5
          failureThreshold: 3
        resources: {{ toJson (mergeOverwrite (fromJson `{"replicas": 1, "resources": {"requests": {"cpu": "100m", "memory": "128Mi"}, "limits": {"memory": "1Gi"}}, "options": {}}`) (.Values.queryServer | default dict)).resources }}
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop: [ALL]
          readOnlyRootFilesystem: true
        volumeMounts:
        - name: tmp
          mountPath: /tmp
        {{- if .Values.scheduler.natsSecret }}
        - name: nats
          mountPath: /etc/mcs/nats
          readOnly: true
        {{- end }}
      volumes:
      - name: tmp
        emptyDir:
          medium: Memory
          sizeLimit: 16Mi
      {{- if .Values.scheduler.natsSecret }}
      - name: nats
        secret:
          secretName: {{ .Values.scheduler.natsSecret | quote }}
      {{- end }}
      {{- mergeOverwrite (fromJson `{"nodeSelector": {"kubernetes.io/os": "linux"}, "priorityClassName": "system-cluster-critical"}`) (.Values.pod | default dict) | toYaml | nindent 6 }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: mcs-query-server
  namespace: {{ .Release.Namespace | quote }}
  labels:
    app.kubernetes.io/name: mcs-query-server
    app.kubernetes.io/part-of: mcs
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: mcs-query-server
      app.kubernetes.io/part-of: mcs
  policyTypes:
  - Ingress
  {{- if not .Values.foreignEgressPolicy }}
  - Egress
  {{- end }}
  ingress:
  - ports:
    - port: 9090
  {{- if not .Values.foreignEgressPolicy }}
  egress:
  - {}
  {{- end }}
{{- end }}
