{{- /* `make chart` writes this file. */}}
{{- if .Values.agent.enabled }}
{{- if or (has "source" .Values.agent.roles) (not .Values.agent.foreignCertificate) }}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: mcs-cert-controller
  namespace: {{ .Release.Namespace | quote }}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: mcs-cert-controller
  namespace: {{ .Release.Namespace | quote }}
  labels:
    app.kubernetes.io/name: mcs-cert-controller
    app.kubernetes.io/part-of: mcs
spec:
  replicas: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: mcs-cert-controller
      app.kubernetes.io/part-of: mcs
  template:
    metadata:
      labels:
        app.kubernetes.io/name: mcs-cert-controller
        app.kubernetes.io/part-of: mcs
    spec:
      serviceAccountName: mcs-cert-controller
      automountServiceAccountToken: true
      securityContext:
        runAsNonRoot: true
        seccompProfile:
          type: RuntimeDefault
      terminationGracePeriodSeconds: 30
      containers:
      - name: cert-controller
        image: {{ .Values.image | quote }}
        args: [cert-controller]
        env:
        - name: MCS_NAMESPACE
          value: {{ .Release.Namespace | quote }}
        - name: MCS_CLUSTER
          value: {{ required "set agent.cluster to the name of this cluster in the federation" .Values.agent.cluster | quote }}
        - name: MCS_METRICS_PORT
          value: '9090'
        - name: MCS_LOG_FORMAT
          value: json
        - name: MCS_DOMAIN
          value: {{ .Values.domain | quote }}
        {{- if not (has "source" .Values.agent.roles) }}
        - name: MCS_TARGET
          value: 'true'
        {{- end }}
        {{- if not (has "target" .Values.agent.roles) }}
        - name: MCS_SOURCE
          value: 'true'
        {{- end }}
        {{- if .Values.agent.foreignCertificate }}
        - name: MCS_FOREIGN_CERTIFICATE
          value: 'true'
        {{- end }}
        {{- if .Values.agent.refuseWhileAway }}
        - name: MCS_REFUSE_WHILE_AWAY
          value: 'true'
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
        resources:
          requests:
            cpu: 100m
            memory: 128Mi
          limits:
            memory: 512Mi
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop: [ALL]
          readOnlyRootFilesystem: true
        volumeMounts:
        - name: tmp
          mountPath: /tmp
      volumes:
      - name: tmp
        emptyDir:
          medium: Memory
          sizeLimit: 16Mi
      {{- mergeOverwrite (fromJson `{"nodeSelector": {"kubernetes.io/os": "linux"}, "priorityClassName": "system-cluster-critical"}`) (.Values.pod | default dict) | toYaml | nindent 6 }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: mcs-cert-controller
  namespace: {{ .Release.Namespace | quote }}
  labels:
    app.kubernetes.io/name: mcs-cert-controller
    app.kubernetes.io/part-of: mcs
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: mcs-cert-controller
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
{{- end }}
