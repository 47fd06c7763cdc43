{{- /* `make chart` writes this file. */}}
{{- if .Values.agent.enabled }}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: mcs-agent
  namespace: {{ .Release.Namespace | quote }}
---
apiVersion: v1
kind: ResourceQuota
metadata:
  name: mcs-agent
  namespace: {{ .Release.Namespace | quote }}
  labels:
    app.kubernetes.io/name: mcs-agent
    app.kubernetes.io/part-of: mcs
spec:
  hard:
    pods: 1M
  scopeSelector:
    matchExpressions:
    - scopeName: PriorityClass
      operator: In
      values: [system-cluster-critical]
{{- if has "target" .Values.agent.roles }}
---
apiVersion: scheduling.k8s.io/v1
kind: PriorityClass
metadata:
  name: mcs-guest
value: -5
preemptionPolicy: Never
description: For the pods of the clusters that the TenancyPolicy marks as preemptible.
{{- end }}
{{- if and (has "source" .Values.agent.roles) (or (.Values.relay).enabled .Values.agent.shareNamespace) }}
---
apiVersion: v1
kind: Namespace
metadata:
  name: '{{ .Release.Namespace }}-stand-ins'
  labels:
    pod-security.kubernetes.io/enforce: restricted
---
apiVersion: scheduling.k8s.io/v1
kind: PriorityClass
metadata:
  name: mcs-stand-in
value: 1000000000
preemptionPolicy: Never
description: For the pods that forward connections to remote pods.
{{- end }}
{{- if and (or (.Values.relay).enabled .Values.agent.shareNamespace) (.Values.serviceMonitor) }}
---
apiVersion: v1
kind: Service
metadata:
  name: mcs-relay-metrics
  namespace: {{ .Release.Namespace | quote }}
  labels:
    app.kubernetes.io/name: mcs-relay-metrics
    app.kubernetes.io/part-of: mcs
spec:
  selector:
    app.kubernetes.io/name: mcs-relay
  ports:
  - name: metrics
    port: 9090
    targetPort: 9090
{{- end }}
---
apiVersion: v1
kind: Service
metadata:
  name: mcs-agent
  namespace: {{ .Release.Namespace | quote }}
  labels:
    app.kubernetes.io/name: mcs-agent
    app.kubernetes.io/part-of: mcs
spec:
  selector:
    app.kubernetes.io/name: mcs-agent
    app.kubernetes.io/part-of: mcs
  ports:
  - name: webhook
    port: 443
    targetPort: 9443
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: mcs-agent
  namespace: {{ .Release.Namespace | quote }}
  labels:
    app.kubernetes.io/name: mcs-agent
    app.kubernetes.io/part-of: mcs
spec:
  replicas: {{ .Values.agent.replicas }}
  selector:
    matchLabels:
      app.kubernetes.io/name: mcs-agent
      app.kubernetes.io/part-of: mcs
  template:
    metadata:
      labels:
        app.kubernetes.io/name: mcs-agent
        app.kubernetes.io/part-of: mcs
      annotations:
        mcs/webhook-paths: as-registered
    spec:
      serviceAccountName: mcs-agent
      automountServiceAccountToken: true
      securityContext:
        runAsNonRoot: true
        seccompProfile:
          type: RuntimeDefault
      terminationGracePeriodSeconds: 30
      containers:
      - name: agent
        image: {{ .Values.image | quote }}
        args: [agent]
        env:
        - name: MCS_NAMESPACE
          value: {{ .Release.Namespace | quote }}
        - name: MCS_CLUSTER
          value: {{ required "set agent.cluster to the name of this cluster in the federation" .Values.agent.cluster | quote }}
        - name: MCS_FOREIGN_CERTIFICATE
          value: 'true'
        {{- if and (hasKey .Values.agent "reservablePercent") (lt (int .Values.agent.reservablePercent) 100) }}
        - name: MCS_RESERVABLE_PERCENT
          value: {{ .Values.agent.reservablePercent | quote }}
        {{- end }}
        {{- if or (.Values.relay).enabled .Values.agent.shareNamespace }}
        - name: MCS_RELAY
          value: 'true'
        - name: MCS_STAND_IN_IMAGE
          value: {{ .Values.image | quote }}
        {{- end }}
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
        - name: MCS_NODE_ADDRESS
          valueFrom:
            fieldRef:
              fieldPath: status.podIP
        {{- include "mcs.agentOptions" .Values.agent | nindent 8 }}
        {{- if not (has "source" .Values.agent.roles) }}
        - name: MCS_TARGET
          value: 'true'
        {{- end }}
        {{- if not (has "target" .Values.agent.roles) }}
        - name: MCS_SOURCE
          value: 'true'
        {{- end }}
        {{- if .Values.agent.refuseWhileAway }}
        - name: MCS_REFUSE_WHILE_AWAY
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
        - name: webhook
          containerPort: 9443
        - name: kubelet
          containerPort: 10250
        lifecycle:
          preStop:
            sleep:
              seconds: 5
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
        resources: {{ toJson .Values.agent.resources }}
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
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: mcs-agent
  namespace: {{ .Release.Namespace | quote }}
  labels:
    app.kubernetes.io/name: mcs-agent
    app.kubernetes.io/part-of: mcs
spec:
  maxUnavailable: 1
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      app.kubernetes.io/name: mcs-agent
      app.kubernetes.io/part-of: mcs
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: mcs-agent
  namespace: {{ .Release.Namespace | quote }}
  labels:
    app.kubernetes.io/name: mcs-agent
    app.kubernetes.io/part-of: mcs
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: mcs-agent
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
    - port: 9443
    {{- if .Values.agent.apiServer }}
    from:
    {{- range .Values.agent.apiServer }}
    - ipBlock:
        cidr: {{ . | quote }}
    {{- end }}
    {{- end }}
  - ports:
    - port: 10250
      endPort: 11249
    - port: 10250
      endPort: 11249
      protocol: UDP
  {{- if not .Values.foreignEgressPolicy }}
  egress:
  - {}
  {{- end }}
{{- if .Values.serviceMonitor }}
---
apiVersion: v1
kind: Service
metadata:
  name: mcs-agent-metrics
  namespace: {{ .Release.Namespace | quote }}
  labels:
    app.kubernetes.io/name: mcs-agent-metrics
    app.kubernetes.io/part-of: mcs
spec:
  selector:
    app.kubernetes.io/name: mcs-agent
  ports:
  - name: metrics
    port: 9090
    targetPort: 9090
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: mcs-agent
  namespace: {{ .Release.Namespace | quote }}
  labels:
    app.kubernetes.io/name: mcs-agent
    app.kubernetes.io/part-of: mcs
spec:
  selector:
    matchLabels:
      app.kubernetes.io/name: mcs-agent-metrics
      app.kubernetes.io/part-of: mcs
  endpoints:
  - port: metrics
    interval: 15s
{{- end }}
{{- end }}
