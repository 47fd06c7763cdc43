{{- /* `make chart` writes this file. */}}
{{- if .Values.agent.enabled }}
{{- range concat ($.Values.agent.shareNamespace | default list) ($.Values.agent.openNamespace | default list) | uniq }}
---
apiVersion: v1
kind: Namespace
metadata:
  name: {{ . | quote }}
  labels:
    multicluster-scheduler: enabled
    from.multicluster-scheduler/ALL: enabled
    {{- if and (has "source" $.Values.agent.roles) (has . ($.Values.agent.shareNamespace | default list)) }}
    to.multicluster-scheduler/ALL: all
    {{- end }}
    {{- if and (has "source" $.Values.agent.roles) ($.Values.agent.shareStorage) }}
    volumes.multicluster-scheduler/ALL: enabled
    {{- end }}
  annotations:
    helm.sh/resource-policy: keep
{{- if and (has "target" $.Values.agent.roles) (has . ($.Values.agent.shareNamespace | default list)) }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: mcs-agent-exec
  namespace: {{ . | quote }}
  labels:
    app.kubernetes.io/name: mcs-agent
    app.kubernetes.io/part-of: mcs
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: mcs-agent-exec
subjects:
- kind: ServiceAccount
  name: mcs-agent
  namespace: {{ $.Release.Namespace | quote }}
{{- end }}
{{- end }}
{{- if and (.Values.agent.shareStorage) (has "target" .Values.agent.roles) }}
---
apiVersion: '{{ .Values.domain }}/v1'
kind: TenancyPolicy
metadata:
  name: default
spec:
  sources:
    ALL:
      storage:
        classes: ['*']
{{- end }}
{{- end }}
