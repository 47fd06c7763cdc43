{{- /* `make chart` writes this file. */}}
{{- if .Values.agent.enabled }}
{{- if and (has "source" .Values.agent.roles) (or (.Values.relay).enabled .Values.agent.shareNamespace) }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: mcs-relay
  namespace: '{{ .Release.Namespace }}-stand-ins'
  labels:
    app.kubernetes.io/name: mcs-relay
    app.kubernetes.io/part-of: mcs
spec:
  podSelector: {}
  policyTypes:
  - Ingress
  {{- if not .Values.foreignEgressPolicy }}
  - Egress
  {{- end }}
  ingress:
  - {}
  {{- if not .Values.foreignEgressPolicy }}
  egress:
  - {}
  {{- end }}
---
apiVersion: v1
kind: Service
metadata:
  name: mcs-relay
  namespace: {{ .Release.Namespace | quote }}
  labels:
    app.kubernetes.io/name: mcs-relay
    app.kubernetes.io/part-of: mcs
spec:
  selector:
    app.kubernetes.io/name: mcs-relay
    app.kubernetes.io/part-of: mcs
  ports:
  - name: stand-ins
    port: 10200
    targetPort: 10200
{{- end }}
{{- if or (.Values.relay).enabled .Values.agent.shareNamespace }}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: mcs-relay
  namespace: {{ .Release.Namespace | quote }}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: mcs-relay
  namespace: {{ .Release.Namespace | quote }}
  labels:
    app.kubernetes.io/name: mcs-relay
    app.kubernetes.io/part-of: mcs
spec:
  replicas: {{ (.Values.relay).replicas }}
  selector:
    matchLabels:
      app.kubernetes.io/name: mcs-relay
      app.kubernetes.io/part-of: mcs
  template:
    metadata:
      labels:
        app.kubernetes.io/name: mcs-relay
        app.kubernetes.io/part-of: mcs
        mcs/alias-0: 'true'
        mcs/alias-1: 'true'
        mcs/alias-2: 'true'
        mcs/alias-3: 'true'
        mcs/alias-4: 'true'
        mcs/alias-5: 'true'
        mcs/alias-6: 'true'
        mcs/alias-7: 'true'
        mcs/alias-8: 'true'
        mcs/alias-9: 'true'
        mcs/alias-10: 'true'
        mcs/alias-11: 'true'
        mcs/alias-12: 'true'
        mcs/alias-13: 'true'
        mcs/dns: 'true'
    spec:
      serviceAccountName: mcs-relay
      automountServiceAccountToken: true
      securityContext:
        runAsNonRoot: true
        seccompProfile:
          type: RuntimeDefault
      containers:
      - name: relay
        image: {{ .Values.image | quote }}
        args: [relay]
        env:
        - name: MCS_NAMESPACE
          value: {{ .Release.Namespace | quote }}
        - name: MCS_CLUSTER
          value: {{ required "set agent.cluster to the name of this cluster in the federation" .Values.agent.cluster | quote }}
        - name: MCS_NATS
          value: {{ .Values.nats | quote }}
        - name: MCS_METRICS_PORT
          value: '9090'
        - name: MCS_LOG_FORMAT
          value: json
        {{- if .Values.agent.natsSecret }}
        - name: MCS_NATS_DIR
          value: /etc/mcs/nats
        {{- end }}
        - name: MCS_DOMAIN
          value: {{ .Values.domain | quote }}
        {{- include "mcs.options" (.Values.relay).options | nindent 8 }}
        {{- if not (has "source" .Values.agent.roles) }}
        - name: MCS_TARGET
          value: 'true'
        {{- end }}
        {{- if not (has "target" .Values.agent.roles) }}
        - name: MCS_SOURCE
          value: 'true'
        {{- end }}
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
          terminationGracePeriodSeconds: 30
        livenessProbe:
          httpGet:
            path: /healthz
            port: metrics
          periodSeconds: 10
          timeoutSeconds: 10
          failureThreshold: 6
          terminationGracePeriodSeconds: 30
        readinessProbe:
          httpGet:
            path: /readyz
            port: metrics
          periodSeconds: 5
          timeoutSeconds: 5
          failureThreshold: 3
        resources: {{ toJson (.Values.relay).resources }}
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop: [ALL]
          readOnlyRootFilesystem: true
        volumeMounts:
        - name: tmp
          mountPath: /tmp
        {{- if .Values.agent.natsSecret }}
        - name: nats
          mountPath: /etc/mcs/nats
          readOnly: true
        {{- end }}
      volumes:
      - name: tmp
        emptyDir:
          medium: Memory
          sizeLimit: 16Mi
      {{- if .Values.agent.natsSecret }}
      - name: nats
        secret:
          secretName: {{ .Values.agent.natsSecret | quote }}
      {{- end }}
      {{- mergeOverwrite (fromJson `{"nodeSelector": {"kubernetes.io/os": "linux"}, "priorityClassName": "system-cluster-critical"}`) (.Values.pod | default dict) | toYaml | nindent 6 }}
      {{- with (.Values.relay).terminationGracePeriodSeconds }}{{ printf "terminationGracePeriodSeconds: %d" (int .) | nindent 6 }}{{ end }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: mcs-relay
  namespace: {{ .Release.Namespace | quote }}
  labels:
    app.kubernetes.io/name: mcs-relay
    app.kubernetes.io/part-of: mcs
spec:
  maxUnavailable: 1
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      app.kubernetes.io/name: mcs-relay
      app.kubernetes.io/part-of: mcs
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: mcs-relay
  namespace: {{ .Release.Namespace | quote }}
  labels:
    app.kubernetes.io/name: mcs-relay
    app.kubernetes.io/part-of: mcs
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: mcs-relay
      app.kubernetes.io/part-of: mcs
  policyTypes:
  - Ingress
  {{- if not .Values.foreignEgressPolicy }}
  - Egress
  {{- end }}
  ingress:
  - ports:
    - port: 9090
  - ports:
    - port: 10200
  - ports:
    - port: 20000
      endPort: 29999
    - port: 20000
      endPort: 29999
      protocol: UDP
  - ports:
    - port: 10201
    from:
    - podSelector:
        matchLabels:
          app.kubernetes.io/name: mcs-relay
          app.kubernetes.io/part-of: mcs
  {{- if not .Values.foreignEgressPolicy }}
  egress:
  - {}
  {{- end }}
{{- end }}
{{- if and (or (.Values.relay).enabled .Values.agent.shareNamespace) (.Values.serviceMonitor) }}
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: mcs-relay
  namespace: {{ .Release.Namespace | quote }}
  labels:
    app.kubernetes.io/name: mcs-relay
    app.kubernetes.io/part-of: mcs
spec:
  selector:
    matchLabels:
      app.kubernetes.io/name: mcs-relay-metrics
      app.kubernetes.io/part-of: mcs
  endpoints:
  - port: metrics
    interval: 15s
{{- end }}
{{- end }}
