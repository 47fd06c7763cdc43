{{- /* `make chart` writes this file. */}}
{{- if .Values.agent.enabled }}
{{- range .Values.agent.shareNamespace }}
---
apiVersion: v1
kind: Namespace
metadata:
  name: {{ . | quote }}
  labels:
    multicluster-scheduler: enabled
    from.multicluster-scheduler/ALL: enabled
    {{- if has "source" $.Values.agent.roles }}
    to.multicluster-scheduler/ALL: all
    {{- end }}
  annotations:
    helm.sh/resource-policy: keep
{{- if has "target" $.Values.agent.roles }}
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
{{- end }}
