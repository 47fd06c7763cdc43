{{- /* `make chart` writes this file. */}}
{{- if .Values.ui.enabled }}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: mcs-ui
  namespace: {{ .Release.Namespace | quote }}
---
apiVersion: v1
kind: ResourceQuota
metadata:
  name: mcs-ui
  namespace: {{ .Release.Namespace | quote }}
  labels:
    app.kubernetes.io/name: mcs-ui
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
kind: Deployment
metadata:
  name: mcs-ui
  namespace: {{ .Release.Namespace | quote }}
  labels:
    app.kubernetes.io/name: mcs-ui
    app.kubernetes.io/part-of: mcs
spec:
  replicas: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: mcs-ui
      app.kubernetes.io/part-of: mcs
  template:
    metadata:
      labels:
        app.kubernetes.io/name: mcs-ui
        app.kubernetes.io/part-of: mcs
    spec:
      serviceAccountName: mcs-ui
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        seccompProfile:
          type: RuntimeDefault
      terminationGracePeriodSeconds: 30
      containers:
      - name: ui
        image: {{ .Values.image | quote }}
        args: [ui]
        env:
        - name: MCS_NATS
          value: {{ .Values.nats | quote }}
        - name: MCS_METRICS_PORT
          value: '9090'
        - name: MCS_LOG_FORMAT
          value: json
        {{- if .Values.ui.natsSecret }}
        - name: MCS_NATS_DIR
          value: /etc/mcs/nats
        {{- end }}
        {{- include "mcs.options" .Values.ui.options | nindent 8 }}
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
        resources: {{ toJson .Values.ui.resources }}
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop: [ALL]
          readOnlyRootFilesystem: true
        volumeMounts:
        - name: tmp
          mountPath: /tmp
        {{- if .Values.ui.natsSecret }}
        - name: nats
          mountPath: /etc/mcs/nats
          readOnly: true
        {{- end }}
      volumes:
      - name: tmp
        emptyDir:
          medium: Memory
          sizeLimit: 16Mi
      {{- if .Values.ui.natsSecret }}
      - name: nats
        secret:
          secretName: {{ .Values.ui.natsSecret | quote }}
      {{- end }}
      {{- mergeOverwrite (fromJson `{"nodeSelector": {"kubernetes.io/os": "linux"}, "priorityClassName": "system-cluster-critical"}`) (.Values.pod | default dict) | toYaml | nindent 6 }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: mcs-ui
  namespace: {{ .Release.Namespace | quote }}
  labels:
    app.kubernetes.io/name: mcs-ui
    app.kubernetes.io/part-of: mcs
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: mcs-ui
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
{{- if .Values.serviceMonitor }}
---
apiVersion: v1
kind: Service
metadata:
  name: mcs-ui-metrics
  namespace: {{ .Release.Namespace | quote }}
  labels:
    app.kubernetes.io/name: mcs-ui-metrics
    app.kubernetes.io/part-of: mcs
spec:
  selector:
    app.kubernetes.io/name: mcs-ui
  ports:
  - name: metrics
    port: 9090
    targetPort: 9090
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: mcs-ui
  namespace: {{ .Release.Namespace | quote }}
  labels:
    app.kubernetes.io/name: mcs-ui
    app.kubernetes.io/part-of: mcs
spec:
  selector:
    matchLabels:
      app.kubernetes.io/name: mcs-ui-metrics
      app.kubernetes.io/part-of: mcs
  endpoints:
  - port: metrics
    interval: 15s
{{- end }}
{{- end }}
