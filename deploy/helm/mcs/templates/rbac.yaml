{{- /* `make chart` writes this file. */}}
{{- if .Values.agent.enabled }}
{{- if or (.Values.relay).enabled .Values.agent.shareNamespace }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: mcs-relay
rules:
- apiGroups: ['']
  resources: [namespaces, pods, services]
  verbs: [get, list, watch]
{{- if has "source" .Values.agent.roles }}
- apiGroups: ['']
  resources: [serviceaccounts]
  verbs: [get, list, watch]
- apiGroups: [discovery.k8s.io]
  resources: [endpointslices]
  verbs: [get, list, watch]
{{- end }}
- apiGroups: [networking.k8s.io]
  resources: [networkpolicies]
  verbs: [get, list, watch]
- apiGroups: [cilium.io]
  resources: [ciliumendpoints, ciliumnetworkpolicies, ciliumclusterwidenetworkpolicies]
  verbs: [list, watch]
{{- if has "source" .Values.agent.roles }}
- apiGroups: ['']
  resources: [pods/status]
  verbs: [patch]
{{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: mcs-relay
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: mcs-relay
subjects:
- kind: ServiceAccount
  name: mcs-relay
  namespace: {{ .Release.Namespace | quote }}
{{- end }}
{{- if and (has "target" .Values.agent.roles) (or (.Values.relay).enabled .Values.agent.shareNamespace) }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: mcs-relay
  namespace: {{ .Release.Namespace | quote }}
rules:
- apiGroups: ['']
  resources: [configmaps]
  verbs: [list, watch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: mcs-relay
  namespace: {{ .Release.Namespace | quote }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: mcs-relay
subjects:
- kind: ServiceAccount
  name: mcs-relay
  namespace: {{ .Release.Namespace | quote }}
{{- end }}
{{- if and (has "source" .Values.agent.roles) (or (.Values.relay).enabled .Values.agent.shareNamespace) }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: mcs-relay
  namespace: kube-node-lease
rules:
- apiGroups: [coordination.k8s.io]
  resources: [leases]
  verbs: [list, watch, patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: mcs-relay
  namespace: kube-node-lease
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: mcs-relay
subjects:
- kind: ServiceAccount
  name: mcs-relay
  namespace: {{ .Release.Namespace | quote }}
{{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: mcs-agent
rules:
- apiGroups: ['']
  resources: [pods]
  verbs: [get, list, watch]
{{- if has "target" .Values.agent.roles }}
- apiGroups: ['']
  resources: [pods]
  verbs: [create]
{{- end }}
- apiGroups: ['']
  resources: [pods]
  verbs: [patch]
- apiGroups: ['']
  resources: [pods]
  verbs: [delete]
- apiGroups: ['']
  resources: [pods/status]
  verbs: [patch]
{{- if has "source" .Values.agent.roles }}
- apiGroups: ['']
  resources: [pods/binding]
  verbs: [create]
- apiGroups: ['']
  resources: [pods/eviction]
  verbs: [create]
{{- end }}
- apiGroups: ['']
  resources: [events]
  verbs: [create]
{{- if has "source" .Values.agent.roles }}
- apiGroups: ['']
  resources: [events]
  verbs: [patch]
{{- end }}
- apiGroups: ['']
  resources: [events]
  verbs: [list, watch]
- apiGroups: ['']
  resources: [nodes]
  verbs: [get, list, watch]
- apiGroups: [resource.k8s.io]
  resources: [deviceclasses, resourceslices, resourceclaims]
  verbs: [list, watch]
- apiGroups: [about.k8s.io]
  resources: [clusterproperties]
  verbs: [list]
{{- if has "target" .Values.agent.roles }}
- apiGroups: [karpenter.sh]
  resources: [nodepools]
  verbs: [list]
{{- end }}
{{- if has "source" .Values.agent.roles }}
- apiGroups: ['']
  resources: [nodes]
  verbs: [create, patch, delete]
- apiGroups: ['']
  resources: [nodes/status]
  verbs: [patch]
{{- end }}
- apiGroups: ['']
  resources: [namespaces]
  verbs: [get, list, watch]
{{- if has "source" .Values.agent.roles }}
- apiGroups: ['']
  resources: [namespaces]
  verbs: [patch]
{{- end }}
- apiGroups: ['']
  resources: [services]
  verbs: [list, watch]
{{- if has "target" .Values.agent.roles }}
- apiGroups: ['']
  resources: [serviceaccounts, persistentvolumeclaims, resourcequotas, limitranges]
  verbs: [list, watch]
- apiGroups: [node.k8s.io]
  resources: [runtimeclasses]
  verbs: [list, watch]
- apiGroups: [scheduling.k8s.io]
  resources: [priorityclasses]
  verbs: [list, watch]
- apiGroups: [storage.k8s.io]
  resources: [storageclasses, csidrivers]
  verbs: [list, watch]
- apiGroups: ['']
  resources: [serviceaccounts, persistentvolumeclaims]
  verbs: [get]
- apiGroups: [rbac.authorization.k8s.io]
  resources: [roles]
  verbs: [list, watch]
  resourceNames: [mcs-results]
{{- end }}
{{- if has "source" .Values.agent.roles }}
- apiGroups: [node.k8s.io]
  resources: [runtimeclasses]
  verbs: [get]
- apiGroups: ['']
  resources: [serviceaccounts, limitranges]
  verbs: [get, list]
- apiGroups: [networking.k8s.io]
  resources: [networkpolicies]
  verbs: [list, watch]
- apiGroups: [cilium.io]
  resources: [ciliumendpoints, ciliumnetworkpolicies, ciliumclusterwidenetworkpolicies]
  verbs: [list, watch]
- apiGroups: [discovery.k8s.io]
  resources: [endpointslices]
  verbs: [list, watch]
{{- end }}
- apiGroups: [admissionregistration.k8s.io]
  resources: [mutatingwebhookconfigurations]
  verbs: [get]
  resourceNames: [mcs-elected-pods]
- apiGroups: [rbac.authorization.k8s.io]
  resources: [rolebindings]
  verbs: [create]
- apiGroups: [rbac.authorization.k8s.io]
  resources: [rolebindings]
  verbs: [list, delete]
  resourceNames: [mcs-copies]
- apiGroups: [rbac.authorization.k8s.io]
  resources: [clusterroles]
  verbs: [bind]
  resourceNames: [mcs-copies]
{{- if has "source" .Values.agent.roles }}
- apiGroups: [authentication.k8s.io]
  resources: [tokenreviews]
  verbs: [create]
- apiGroups: [authorization.k8s.io]
  resources: [subjectaccessreviews]
  verbs: [create]
- apiGroups: ['']
  resources: [configmaps]
  verbs: [get]
  resourceNames: [extension-apiserver-authentication]
- apiGroups: [certificates.k8s.io]
  resources: [certificatesigningrequests]
  verbs: [create, get]
{{- end }}
{{- if and (has "source" .Values.agent.roles) (or (.Values.relay).enabled .Values.agent.shareNamespace) }}
- apiGroups: ['']
  resources: [serviceaccounts]
  verbs: [get, list, watch]
{{- end }}
{{- if and (has "target" .Values.agent.roles) (or (.Values.relay).enabled .Values.agent.shareNamespace) }}
- apiGroups: [networking.k8s.io]
  resources: [networkpolicies]
  verbs: [watch, list]
- apiGroups: [cilium.io]
  resources: [ciliumendpoints, ciliumnetworkpolicies, ciliumclusterwidenetworkpolicies]
  verbs: [watch, list]
- apiGroups: [discovery.k8s.io]
  resources: [endpointslices]
  verbs: [watch, list]
{{- end }}
- apiGroups: ['']
  resources: [persistentvolumeclaims, persistentvolumes]
  verbs: [get, list, watch]
- apiGroups: [storage.k8s.io]
  resources: [storageclasses]
  verbs: [get, list, watch]
{{- if has "source" .Values.agent.roles }}
- apiGroups: ['']
  resources: [persistentvolumeclaims, persistentvolumeclaims/status]
  verbs: [patch]
- apiGroups: ['']
  resources: [persistentvolumes]
  verbs: [create, patch, delete]
{{- end }}
{{- if has "target" .Values.agent.roles }}
- apiGroups: ['']
  resources: [persistentvolumeclaims]
  verbs: [create, patch, delete]
- apiGroups: [admissionregistration.k8s.io]
  resources: [validatingadmissionpolicies, validatingadmissionpolicybindings]
  verbs: [get]
  resourceNames: [mcs-guest-volumes]
- apiGroups: ['']
  resources: [namespaces]
  verbs: [create, delete]
- apiGroups: ['']
  resources: [resourcequotas, limitranges]
  verbs: [create]
- apiGroups: [networking.k8s.io]
  resources: [networkpolicies]
  verbs: [create]
- apiGroups: [rbac.authorization.k8s.io]
  resources: [clusterroles]
  verbs: [bind]
  resourceNames: [mcs-agent-exec]
- apiGroups:
  - {{ .Values.domain | quote }}
  resources: [delegatesets]
  verbs: [get, list, create, patch, delete]
- apiGroups:
  - {{ .Values.domain | quote }}
  resources: [tenancypolicies]
  verbs: [list, watch]
{{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: mcs-agent
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: mcs-agent
subjects:
- kind: ServiceAccount
  name: mcs-agent
  namespace: {{ .Release.Namespace | quote }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: mcs-copies
rules:
- apiGroups: ['']
  resources: [configmaps, secrets]
  verbs: [get, list]
{{- if has "target" .Values.agent.roles }}
- apiGroups: ['']
  resources: [configmaps, secrets]
  verbs: [create, patch, delete]
{{- end }}
- apiGroups: [resource.k8s.io]
  resources: [resourceclaimtemplates]
  verbs: [get, list]
{{- if has "target" .Values.agent.roles }}
- apiGroups: [resource.k8s.io]
  resources: [resourceclaimtemplates]
  verbs: [create, patch, delete]
- apiGroups: ['']
  resources: [services]
  verbs: [create, patch, delete]
{{- end }}
{{- if has "source" .Values.agent.roles }}
- apiGroups: [discovery.k8s.io]
  resources: [endpointslices]
  verbs: [create, patch, delete]
{{- end }}
- apiGroups: [discovery.k8s.io]
  resources: [endpointslices/restricted]
  verbs: [create]
{{- if has "source" .Values.agent.roles }}
- apiGroups: [batch]
  resources: [jobs]
  verbs: [get]
- apiGroups: [jobset.x-k8s.io]
  resources: [jobsets]
  verbs: [get]
- apiGroups: [apps]
  resources: [replicasets, controllerrevisions]
  verbs: [get]
{{- end }}
{{- if has "target" .Values.agent.roles }}
- apiGroups: ['']
  resources: [pods/resize]
  verbs: [patch]
- apiGroups: ['']
  resources: [pods/log]
  verbs: [get]
- apiGroups: [metrics.k8s.io]
  resources: [pods]
  verbs: [list]
- apiGroups: [argoproj.io]
  resources: [workflowtaskresults]
  verbs: [get]
{{- end }}
{{- if has "source" .Values.agent.roles }}
- apiGroups: [argoproj.io]
  resources: [workflowtaskresults]
  verbs: [create, patch]
{{- end }}
{{- if and (has "target" .Values.agent.roles) (or (.Values.relay).enabled .Values.agent.shareNamespace) }}
- apiGroups: [discovery.k8s.io]
  resources: [endpointslices]
  verbs: [create, delete, patch]
{{- end }}
{{- if and (has "source" .Values.agent.roles) (or (.Values.relay).enabled .Values.agent.shareNamespace) }}
- apiGroups: ['']
  resources: [serviceaccounts/token]
  verbs: [create]
{{- end }}
{{- if has "target" .Values.agent.roles }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: mcs-agent-exec
rules:
- apiGroups: ['']
  resources: [pods/exec, pods/attach, pods/portforward]
  verbs: [get, create]
- apiGroups: ['']
  resources: [pods/ephemeralcontainers]
  verbs: [patch]
{{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: mcs-agent
  namespace: {{ .Release.Namespace | quote }}
rules:
- apiGroups: ['']
  resources: [secrets]
  verbs: [get]
  resourceNames: [mcs-webhook]
- apiGroups: [coordination.k8s.io]
  resources: [leases]
  verbs: [get, patch]
  resourceNames: [mcs-agent]
- apiGroups: [coordination.k8s.io]
  resources: [leases]
  verbs: [create]
{{- if has "source" .Values.agent.roles }}
- apiGroups: [multicluster.x-k8s.io]
  resources: [clusterprofiles]
  verbs: [list, create, delete]
- apiGroups: [multicluster.x-k8s.io]
  resources: [clusterprofiles/status]
  verbs: [patch]
{{- end }}
{{- if and (has "target" .Values.agent.roles) (or (.Values.relay).enabled .Values.agent.shareNamespace) }}
- apiGroups: ['']
  resources: [services]
  verbs: [create, patch, delete]
- apiGroups: ['']
  resources: [configmaps]
  verbs: [list, watch, create, patch, delete]
{{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: mcs-agent
  namespace: {{ .Release.Namespace | quote }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: mcs-agent
subjects:
- kind: ServiceAccount
  name: mcs-agent
  namespace: {{ .Release.Namespace | quote }}
{{- if has "source" .Values.agent.roles }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: mcs-agent
  namespace: kube-node-lease
rules:
- apiGroups: [coordination.k8s.io]
  resources: [leases]
  verbs: [create, patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: mcs-agent
  namespace: kube-node-lease
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: mcs-agent
subjects:
- kind: ServiceAccount
  name: mcs-agent
  namespace: {{ .Release.Namespace | quote }}
{{- end }}
{{- if and (has "source" .Values.agent.roles) (or (.Values.relay).enabled .Values.agent.shareNamespace) }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: mcs-agent
  namespace: '{{ .Release.Namespace }}-stand-ins'
rules:
- apiGroups: ['']
  resources: [pods]
  verbs: [create, patch]
- apiGroups: ['']
  resources: [pods/resize]
  verbs: [patch]
- apiGroups: ['']
  resources: [pods/log]
  verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: mcs-agent
  namespace: '{{ .Release.Namespace }}-stand-ins'
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: mcs-agent
subjects:
- kind: ServiceAccount
  name: mcs-agent
  namespace: {{ .Release.Namespace | quote }}
{{- end }}
{{- if has "source" .Values.agent.roles }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: mcs-queries
rules:
- apiGroups:
  - {{ .Values.domain | quote }}
  resources: [placementqueries]
  verbs: [create]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: mcs-queries
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: mcs-queries
subjects:
{{- range .Values.agent.queryGroup | default (list "system:authenticated") }}
- apiGroup: rbac.authorization.k8s.io
  kind: Group
  name: {{ quote . }}
{{- end }}
{{- end }}
{{- if or (has "source" .Values.agent.roles) (not .Values.agent.foreignCertificate) }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: mcs-cert-controller
rules:
{{- if not .Values.agent.foreignCertificate }}
- apiGroups: [admissionregistration.k8s.io]
  resources: [mutatingwebhookconfigurations]
  verbs: [get, patch]
  resourceNames: [mcs-elected-pods]
{{- end }}
{{- if has "source" .Values.agent.roles }}
- apiGroups: [certificates.k8s.io]
  resources: [certificatesigningrequests]
  verbs: [list, watch]
- apiGroups: [certificates.k8s.io]
  resources: [certificatesigningrequests/approval]
  verbs: [patch]
- apiGroups: [certificates.k8s.io]
  resources: [signers]
  verbs: [approve]
  resourceNames: [kubernetes.io/kubelet-serving, beta.eks.amazonaws.com/app-serving]
{{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: mcs-cert-controller
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: mcs-cert-controller
subjects:
- kind: ServiceAccount
  name: mcs-cert-controller
  namespace: {{ .Release.Namespace | quote }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: mcs-cert-controller
  namespace: {{ .Release.Namespace | quote }}
rules:
{{- if not .Values.agent.foreignCertificate }}
- apiGroups: ['']
  resources: [secrets]
  verbs: [get, patch]
  resourceNames: [mcs-webhook]
- apiGroups: ['']
  resources: [secrets]
  verbs: [create]
- apiGroups: [apps]
  resources: [deployments]
  verbs: [get]
  resourceNames: [mcs-agent]
{{- end }}
{{- if has "source" .Values.agent.roles }}
- apiGroups: ['']
  resources: [pods]
  verbs: [get]
{{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: mcs-cert-controller
  namespace: {{ .Release.Namespace | quote }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: mcs-cert-controller
subjects:
- kind: ServiceAccount
  name: mcs-cert-controller
  namespace: {{ .Release.Namespace | quote }}
{{- end }}
{{- end }}
