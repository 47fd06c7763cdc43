{{- /* `make chart` writes this file. */}}
{{- if .Values.agent.enabled }}
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: mcs-proxies
spec:
  failurePolicy: Fail
  matchConstraints:
    matchPolicy: Equivalent
    namespaceSelector:
      matchExpressions:
      - key: multicluster-scheduler
        operator: NotIn
        values: [enabled]
    objectSelector: {}
    resourceRules:
    - apiGroups: ['']
      apiVersions: [v1]
      operations: [CREATE]
      resources: [pods]
      scope: Namespaced
  matchConditions:
  - name: is-a-proxy
    expression: 'object.spec.?schedulingGates.orValue([]).exists(g, g.name == ''multicluster-scheduler/placement'')
      || ((object.spec.?schedulerName.orValue('''') == ''mcs'' ? object.spec.?tolerations.orValue([]).exists(t,
      t.?effect.orValue('''') in ['''', ''NoSchedule''] && (t.?operator.orValue('''') == ''Exists'' ?
      t.?key.orValue('''') in ['''', ''virtual-kubelet.io/provider''] : t.?key.orValue('''') == ''virtual-kubelet.io/provider''
      && t.?value.orValue('''') == ''mcs'')) : (object.spec.?nodeSelector[?''virtual-kubelet.io/provider''].orValue('''')
      == ''mcs'' || object.spec.?nodeName.orValue('''').startsWith(''mcs-'')) && object.spec.?tolerations.orValue([]).exists(t,
      t.?key.orValue('''') == ''virtual-kubelet.io/provider'' && t.?operator.orValue('''') == ''Equal''
      && t.?value.orValue('''') == ''mcs'' && t.?effect.orValue('''') == ''NoSchedule'')))'
  variables: []
  validations:
  - expression: 'false'
    message: this pod looks like a proxy, but mcs is not enabled in its namespace. Label the namespace
      with multicluster-scheduler=enabled, or remove spec.schedulerName, the scheduling gate multicluster-scheduler/placement
      and the toleration of virtual-kubelet.io/provider from the pod
    reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: mcs-proxies
spec:
  policyName: mcs-proxies
  validationActions: [Deny]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: mcs-delegates
spec:
  failurePolicy: Fail
  matchConstraints:
    matchPolicy: Equivalent
    namespaceSelector: {}
    objectSelector:
      matchExpressions:
      - key: '{{ .Values.domain }}/proxy-uid'
        operator: Exists
    resourceRules:
    - apiGroups: ['']
      apiVersions: [v1]
      operations: [CREATE, UPDATE]
      resources: [pods, pods/status]
      scope: Namespaced
  matchConditions:
  - name: not-by-mcs
    expression: request.userInfo.username != 'system:serviceaccount:{{ .Release.Namespace }}:mcs-agent'
      && (request.operation == 'CREATE' || object.metadata.?labels[?'{{ .Values.domain }}/proxy-uid'].orValue('')
      != oldObject.metadata.?labels[?'{{ .Values.domain }}/proxy-uid'].orValue('') || object.metadata.?labels[?'{{ .Values.domain }}/attempt'].orValue('')
      != oldObject.metadata.?labels[?'{{ .Values.domain }}/attempt'].orValue('') || object.metadata.?labels[?'{{ .Values.domain }}/source'].orValue('')
      != oldObject.metadata.?labels[?'{{ .Values.domain }}/source'].orValue(''))
  variables: []
  validations:
  - expression: 'false'
    message: only mcs writes the labels {{ .Values.domain }}/proxy-uid, {{ .Values.domain }}/attempt, {{ .Values.domain }}/source,
      which link a delegate to its proxy. Leave them unchanged on an existing pod, and remove them from
      the manifest of a new pod
    reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: mcs-delegates
spec:
  policyName: mcs-delegates
  validationActions: [Deny]
{{- if has "source" .Values.agent.roles }}
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: mcs-virtual-nodes
spec:
  failurePolicy: Fail
  matchConstraints:
    matchPolicy: Equivalent
    namespaceSelector: {}
    objectSelector:
      matchLabels:
        virtual-kubelet.io/provider: mcs
    resourceRules:
    - apiGroups: ['']
      apiVersions: [v1]
      operations: [DELETE]
      resources: [nodes]
      scope: Cluster
  matchConditions:
  - name: not-forced
    expression: '!(request.userInfo.username == ''system:serviceaccount:{{ .Release.Namespace }}:mcs-agent'')
      && !(request.options.?gracePeriodSeconds.orValue(-1) == 0)'
  variables: []
  validations:
  - expression: 'false'
    message: deleting this virtual node would delete its pods, which may still be running in the target
      cluster. To stop using that cluster, cordon the node or run `mcs cluster remove`. To delete the
      node anyway, add --force
    reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: mcs-virtual-nodes
spec:
  policyName: mcs-virtual-nodes
  validationActions: [Deny]
{{- end }}
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: mcs-changes
spec:
  failurePolicy: Fail
  matchConstraints:
    matchPolicy: Equivalent
    namespaceSelector: {}
    objectSelector: {}
    resourceRules:
    - apiGroups: ['']
      apiVersions: [v1]
      operations: [UPDATE]
      resources: [pods, pods/ephemeralcontainers, pods/resize]
      scope: Namespaced
  matchConditions:
  - name: cannot-be-carried-over
    expression: '(oldObject.spec.?schedulingGates.orValue([]).exists(g, g.name == ''multicluster-scheduler/placement'')
      || (oldObject.spec.?schedulerName.orValue('''') == ''mcs'' ? oldObject.spec.?tolerations.orValue([]).exists(t,
      t.?effect.orValue('''') in ['''', ''NoSchedule''] && (t.?operator.orValue('''') == ''Exists'' ?
      t.?key.orValue('''') in ['''', ''virtual-kubelet.io/provider''] : t.?key.orValue('''') == ''virtual-kubelet.io/provider''
      && t.?value.orValue('''') == ''mcs'')) : (oldObject.spec.?nodeSelector[?''virtual-kubelet.io/provider''].orValue('''')
      == ''mcs'' || oldObject.spec.?nodeName.orValue('''').startsWith(''mcs-'')) && oldObject.spec.?tolerations.orValue([]).exists(t,
      t.?key.orValue('''') == ''virtual-kubelet.io/provider'' && t.?operator.orValue('''') == ''Equal''
      && t.?value.orValue('''') == ''mcs'' && t.?effect.orValue('''') == ''NoSchedule'')) || ((oldObject.spec.?nodeSelector[?''virtual-kubelet.io/provider''].orValue('''')
      == ''mcs'' || oldObject.spec.?nodeName.orValue('''').startsWith(''mcs-'')) && oldObject.metadata.?annotations[?''{{ .Values.domain }}/placement''].orValue('''')
      == oldObject.metadata.uid + ''.waiting'') || (!has(oldObject.spec.nodeName) && oldObject.metadata.?labels[?''{{ .Values.domain }}/hold''].orValue('''').startsWith(oldObject.metadata.uid
      + ''.''))) ? ((has(request.subResource) ? request.subResource : '''') != '''' || (has(oldObject.spec.nodeName)
      && ((has(object.metadata.annotations) && ''{{ .Values.domain }}/elect'' in object.metadata.annotations
      ? [object.metadata.annotations[''{{ .Values.domain }}/elect'']] : []) != (has(oldObject.metadata.annotations)
      && ''{{ .Values.domain }}/elect'' in oldObject.metadata.annotations ? [oldObject.metadata.annotations[''{{ .Values.domain }}/elect'']]
      : []) || (has(object.metadata.annotations) && ''{{ .Values.domain }}/clustername'' in object.metadata.annotations
      ? [object.metadata.annotations[''{{ .Values.domain }}/clustername'']] : []) != (has(oldObject.metadata.annotations)
      && ''{{ .Values.domain }}/clustername'' in oldObject.metadata.annotations ? [oldObject.metadata.annotations[''{{ .Values.domain }}/clustername'']]
      : [])))) : ((object.spec.?schedulerName.orValue('''') == ''mcs'' ? object.spec.?tolerations.orValue([]).exists(t,
      t.?effect.orValue('''') in ['''', ''NoSchedule''] && (t.?operator.orValue('''') == ''Exists'' ?
      t.?key.orValue('''') in ['''', ''virtual-kubelet.io/provider''] : t.?key.orValue('''') == ''virtual-kubelet.io/provider''
      && t.?value.orValue('''') == ''mcs'')) : (object.spec.?nodeSelector[?''virtual-kubelet.io/provider''].orValue('''')
      == ''mcs'' || object.spec.?nodeName.orValue('''').startsWith(''mcs-'')) && object.spec.?tolerations.orValue([]).exists(t,
      t.?key.orValue('''') == ''virtual-kubelet.io/provider'' && t.?operator.orValue('''') == ''Equal''
      && t.?value.orValue('''') == ''mcs'' && t.?effect.orValue('''') == ''NoSchedule'')))'
  variables:
  - name: change
    expression: '(oldObject.spec.?schedulingGates.orValue([]).exists(g, g.name == ''multicluster-scheduler/placement'')
      || (oldObject.spec.?schedulerName.orValue('''') == ''mcs'' ? oldObject.spec.?tolerations.orValue([]).exists(t,
      t.?effect.orValue('''') in ['''', ''NoSchedule''] && (t.?operator.orValue('''') == ''Exists'' ?
      t.?key.orValue('''') in ['''', ''virtual-kubelet.io/provider''] : t.?key.orValue('''') == ''virtual-kubelet.io/provider''
      && t.?value.orValue('''') == ''mcs'')) : (oldObject.spec.?nodeSelector[?''virtual-kubelet.io/provider''].orValue('''')
      == ''mcs'' || oldObject.spec.?nodeName.orValue('''').startsWith(''mcs-'')) && oldObject.spec.?tolerations.orValue([]).exists(t,
      t.?key.orValue('''') == ''virtual-kubelet.io/provider'' && t.?operator.orValue('''') == ''Equal''
      && t.?value.orValue('''') == ''mcs'' && t.?effect.orValue('''') == ''NoSchedule'')) || ((oldObject.spec.?nodeSelector[?''virtual-kubelet.io/provider''].orValue('''')
      == ''mcs'' || oldObject.spec.?nodeName.orValue('''').startsWith(''mcs-'')) && oldObject.metadata.?annotations[?''{{ .Values.domain }}/placement''].orValue('''')
      == oldObject.metadata.uid + ''.waiting'') || (!has(oldObject.spec.nodeName) && oldObject.metadata.?labels[?''{{ .Values.domain }}/hold''].orValue('''').startsWith(oldObject.metadata.uid
      + ''.''))) ? (has(request.subResource) ? request.subResource : '''') : ''election'''
  validations:
  - expression: variables.change != 'ephemeralcontainers'
    message: cannot add a debug container to a proxy pod. Add it to the delegate instead, whose cluster
      and name are in the Placed Event of this pod
    reason: Forbidden
  - expression: variables.change != 'resize'
    message: the resources of an elected pod cannot be changed. Delete the pod, and create it again with
      the new resources
    reason: Forbidden
  - expression: variables.change != 'election'
    message: pods are elected when they are created, so an existing pod cannot become a proxy. Delete
      the pod, and create it again
    reason: Forbidden
  - expression: variables.change != ''
    message: an elected pod that has a node stays in its cluster. Delete the pod, and create it again
      with the new annotation
    reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: mcs-changes
spec:
  policyName: mcs-changes
  validationActions: [Deny]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: mcs-annotations
spec:
  failurePolicy: Fail
  matchConstraints:
    matchPolicy: Equivalent
    namespaceSelector: {}
    objectSelector: {}
    resourceRules:
    - apiGroups: ['']
      apiVersions: [v1]
      operations: [CREATE, UPDATE]
      resources: [pods, pods/status]
      scope: Namespaced
  matchConditions:
  - name: not-by-mcs
    expression: 'request.userInfo.username != ''system:serviceaccount:{{ .Release.Namespace }}:mcs-agent''
      && (request.operation == ''CREATE'' ? (!(object.metadata.?annotations[?''{{ .Values.domain }}/creator''].orValue('''')
      in ['''', request.userInfo.username]) || !(object.metadata.?annotations[?''{{ .Values.domain }}/creator-groups''].orValue('''')
      in ['''', request.userInfo.?groups.orValue([]).filter(g, !g.contains(''\n'')).join(''\n'')])) :
      (object.metadata.?annotations[?''{{ .Values.domain }}/creator''] != oldObject.metadata.?annotations[?''{{ .Values.domain }}/creator'']
      || object.metadata.?annotations[?''{{ .Values.domain }}/creator-groups''] != oldObject.metadata.?annotations[?''{{ .Values.domain }}/creator-groups'']
      || object.metadata.?annotations[?''{{ .Values.domain }}/placement''] != oldObject.metadata.?annotations[?''{{ .Values.domain }}/placement'']
      || (request.?subResource.orValue('''') == ''status'' && object.metadata.?labels[?''{{ .Values.domain }}/hold'']
      != oldObject.metadata.?labels[?''{{ .Values.domain }}/hold''])))'
  variables: []
  validations:
  - expression: '!(request.?subResource.orValue('''') == ''status'' && object.metadata.?labels[?''{{ .Values.domain }}/hold'']
      != oldObject.metadata.?labels[?''{{ .Values.domain }}/hold''])'
    message: only mcs changes the label {{ .Values.domain }}/hold. Leave the label unchanged
    reason: Forbidden
  - expression: 'false'
    message: only mcs writes the annotations {{ .Values.domain }}/creator, {{ .Values.domain }}/creator-groups,
      {{ .Values.domain }}/placement. Leave them unchanged on an existing pod, and remove them from the
      manifest of a new pod
    reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: mcs-annotations
spec:
  policyName: mcs-annotations
  validationActions: [Deny]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: mcs-bindings
spec:
  failurePolicy: Fail
  matchConstraints:
    matchPolicy: Equivalent
    namespaceSelector: {}
    objectSelector: {}
    resourceRules:
    - apiGroups: ['']
      apiVersions: [v1]
      operations: [CREATE]
      resources: [pods/binding, bindings]
      scope: Namespaced
  matchConditions:
  - name: not-by-mcs
    expression: request.userInfo.username != 'system:serviceaccount:{{ .Release.Namespace }}:mcs-agent'
      && (object.metadata.?annotations[?'{{ .Values.domain }}/creator'].hasValue() || object.metadata.?annotations[?'{{ .Values.domain }}/creator-groups'].hasValue()
      || object.metadata.?annotations[?'{{ .Values.domain }}/placement'].hasValue() || object.metadata.?labels[?'{{ .Values.domain }}/proxy-uid'].hasValue()
      || object.metadata.?labels[?'{{ .Values.domain }}/attempt'].hasValue() || object.metadata.?labels[?'{{ .Values.domain }}/source'].hasValue()
      || object.metadata.?labels[?'{{ .Values.domain }}/hold'].hasValue())
  variables: []
  validations:
  - expression: 'false'
    message: only mcs writes the annotations {{ .Values.domain }}/creator, {{ .Values.domain }}/creator-groups,
      {{ .Values.domain }}/placement and the labels {{ .Values.domain }}/proxy-uid, {{ .Values.domain }}/attempt,
      {{ .Values.domain }}/source, {{ .Values.domain }}/hold. Remove them from the Binding
    reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: mcs-bindings
spec:
  policyName: mcs-bindings
  validationActions: [Deny]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: mcs-gate
spec:
  failurePolicy: Fail
  matchConstraints:
    matchPolicy: Equivalent
    namespaceSelector: {}
    objectSelector: {}
    resourceRules:
    - apiGroups: ['']
      apiVersions: [v1]
      operations: [UPDATE]
      resources: [pods]
      scope: Namespaced
  matchConditions:
  - name: not-by-mcs
    expression: 'request.userInfo.username != ''system:serviceaccount:{{ .Release.Namespace }}:mcs-agent''
      && ((!has(oldObject.metadata.deletionTimestamp) && oldObject.spec.?schedulingGates.orValue([]).exists(g,
      g.name == ''multicluster-scheduler/placement'') && !object.spec.?schedulingGates.orValue([]).exists(g,
      g.name == ''multicluster-scheduler/placement'')) || ((''{{ .Values.domain }}/delegate'' in oldObject.metadata.?finalizers.orValue([]))
      && !(''{{ .Values.domain }}/delegate'' in object.metadata.?finalizers.orValue([])) && !has(oldObject.metadata.deletionTimestamp)
      && !has(oldObject.spec.nodeName) && (oldObject.spec.?schedulingGates.orValue([]).exists(g, g.name
      == ''multicluster-scheduler/placement'') || (oldObject.spec.?schedulerName.orValue('''') == ''mcs''
      ? oldObject.spec.?tolerations.orValue([]).exists(t, t.?effect.orValue('''') in ['''', ''NoSchedule'']
      && (t.?operator.orValue('''') == ''Exists'' ? t.?key.orValue('''') in ['''', ''virtual-kubelet.io/provider'']
      : t.?key.orValue('''') == ''virtual-kubelet.io/provider'' && t.?value.orValue('''') == ''mcs''))
      : (oldObject.spec.?nodeSelector[?''virtual-kubelet.io/provider''].orValue('''') == ''mcs'' || oldObject.spec.?nodeName.orValue('''').startsWith(''mcs-''))
      && oldObject.spec.?tolerations.orValue([]).exists(t, t.?key.orValue('''') == ''virtual-kubelet.io/provider''
      && t.?operator.orValue('''') == ''Equal'' && t.?value.orValue('''') == ''mcs'' && t.?effect.orValue('''')
      == ''NoSchedule'')) || ((oldObject.spec.?nodeSelector[?''virtual-kubelet.io/provider''].orValue('''')
      == ''mcs'' || oldObject.spec.?nodeName.orValue('''').startsWith(''mcs-'')) && oldObject.metadata.?annotations[?''{{ .Values.domain }}/placement''].orValue('''')
      == oldObject.metadata.uid + ''.waiting'') || oldObject.metadata.?labels[?''{{ .Values.domain }}/hold''].orValue('''').startsWith(oldObject.metadata.uid
      + ''.''))) || (object.metadata.?labels[?''{{ .Values.domain }}/hold''] != oldObject.metadata.?labels[?''{{ .Values.domain }}/hold'']))'
  variables:
  - name: forced
    expression: object.metadata.?annotations[?'{{ .Values.domain }}/force-local'].orValue('') == 'true'
      && oldObject.metadata.?annotations[?'{{ .Values.domain }}/force-local'].orValue('') != 'true' && authorizer.group('admissionregistration.k8s.io').resource('validatingadmissionpolicies').name('mcs-gate').check('delete').allowed()
  validations:
  - expression: '!(!has(oldObject.metadata.deletionTimestamp) && oldObject.spec.?schedulingGates.orValue([]).exists(g,
      g.name == ''multicluster-scheduler/placement'') && !object.spec.?schedulingGates.orValue([]).exists(g,
      g.name == ''multicluster-scheduler/placement'')) || variables.forced'
    message: 'this update removes the scheduling gate multicluster-scheduler/placement, so the pod could
      run twice: here and in another cluster. Remove only your own gates and keep this gate, or try again
      when the mcs agent is running. To start the pod here without mcs, a cluster administrator can add
      the annotation {{ .Values.domain }}/force-local=true in the same update'
    reason: Forbidden
  - expression: '!((''{{ .Values.domain }}/delegate'' in oldObject.metadata.?finalizers.orValue([])) &&
      !(''{{ .Values.domain }}/delegate'' in object.metadata.?finalizers.orValue([])) && !has(oldObject.metadata.deletionTimestamp)
      && !has(oldObject.spec.nodeName) && (oldObject.spec.?schedulingGates.orValue([]).exists(g, g.name
      == ''multicluster-scheduler/placement'') || (oldObject.spec.?schedulerName.orValue('''') == ''mcs''
      ? oldObject.spec.?tolerations.orValue([]).exists(t, t.?effect.orValue('''') in ['''', ''NoSchedule'']
      && (t.?operator.orValue('''') == ''Exists'' ? t.?key.orValue('''') in ['''', ''virtual-kubelet.io/provider'']
      : t.?key.orValue('''') == ''virtual-kubelet.io/provider'' && t.?value.orValue('''') == ''mcs''))
      : (oldObject.spec.?nodeSelector[?''virtual-kubelet.io/provider''].orValue('''') == ''mcs'' || oldObject.spec.?nodeName.orValue('''').startsWith(''mcs-''))
      && oldObject.spec.?tolerations.orValue([]).exists(t, t.?key.orValue('''') == ''virtual-kubelet.io/provider''
      && t.?operator.orValue('''') == ''Equal'' && t.?value.orValue('''') == ''mcs'' && t.?effect.orValue('''')
      == ''NoSchedule'')) || ((oldObject.spec.?nodeSelector[?''virtual-kubelet.io/provider''].orValue('''')
      == ''mcs'' || oldObject.spec.?nodeName.orValue('''').startsWith(''mcs-'')) && oldObject.metadata.?annotations[?''{{ .Values.domain }}/placement''].orValue('''')
      == oldObject.metadata.uid + ''.waiting'') || oldObject.metadata.?labels[?''{{ .Values.domain }}/hold''].orValue('''').startsWith(oldObject.metadata.uid
      + ''.''))) || variables.forced'
    message: this update removes the finalizer {{ .Values.domain }}/delegate from a pod that may be starting
      in another cluster. Keep the finalizer, or delete the pod first
    reason: Forbidden
  - expression: '!(object.metadata.?labels[?''{{ .Values.domain }}/hold''] != oldObject.metadata.?labels[?''{{ .Values.domain }}/hold''])
      || variables.forced'
    message: 'only mcs changes the label {{ .Values.domain }}/hold, which keeps this pod from running twice:
      here and in another cluster. Leave the label unchanged. To start the pod here without mcs, a cluster
      administrator can add the annotation {{ .Values.domain }}/force-local=true in the same update'
    reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: mcs-gate
spec:
  policyName: mcs-gate
  validationActions: [Deny]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: mcs-gate-warning
spec:
  failurePolicy: Fail
  matchConstraints:
    matchPolicy: Equivalent
    namespaceSelector: {}
    objectSelector: {}
    resourceRules:
    - apiGroups: ['']
      apiVersions: [v1]
      operations: [UPDATE]
      resources: [pods]
      scope: Namespaced
  matchConditions:
  - name: forced
    expression: object.metadata.?annotations[?'{{ .Values.domain }}/force-local'].orValue('') == 'true'
      && oldObject.metadata.?annotations[?'{{ .Values.domain }}/force-local'].orValue('') != 'true' && (!has(oldObject.metadata.deletionTimestamp)
      && oldObject.spec.?schedulingGates.orValue([]).exists(g, g.name == 'multicluster-scheduler/placement')
      && !object.spec.?schedulingGates.orValue([]).exists(g, g.name == 'multicluster-scheduler/placement')
      || object.metadata.?labels[?'{{ .Values.domain }}/hold'] != oldObject.metadata.?labels[?'{{ .Values.domain }}/hold'])
  variables: []
  validations:
  - expression: 'false'
    message: this pod may also be running in another cluster until the mcs agent of this cluster is back.
      In the other clusters, delete the pod whose label {{ .Values.domain }}/proxy-uid is the UID of this
      pod
    reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: mcs-gate-warning
spec:
  policyName: mcs-gate-warning
  validationActions: [Warn]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: mcs-hold
spec:
  failurePolicy: Fail
  matchConstraints:
    matchPolicy: Equivalent
    namespaceSelector: {}
    objectSelector:
      matchExpressions:
      - key: '{{ .Values.domain }}/hold'
        operator: DoesNotExist
    resourceRules:
    - apiGroups: ['']
      apiVersions: [v1]
      operations: [CREATE]
      resources: [pods/binding, bindings]
      scope: Namespaced
  matchConditions:
  - name: is-held
    expression: params.metadata.name == object.metadata.name && params.metadata.?labels[?'{{ .Values.domain }}/hold'].orValue('').startsWith(params.metadata.uid
      + '.')
  variables: []
  validations:
  - expression: 'false'
    message: mcs holds this pod, because the pod may start in another cluster. mcs ends the hold when
      the pod may run in this cluster
    reason: Forbidden
  paramKind:
    apiVersion: v1
    kind: Pod
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: mcs-hold
spec:
  policyName: mcs-hold
  validationActions: [Deny]
  paramRef:
    selector:
      matchExpressions:
      - key: '{{ .Values.domain }}/hold'
        operator: Exists
    parameterNotFoundAction: Allow
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: mcs-fallback
spec:
  failurePolicy: Fail
  matchConstraints:
    matchPolicy: Equivalent
    namespaceSelector:
      matchLabels:
        multicluster-scheduler: enabled
    objectSelector:
      matchExpressions:
      - key: '{{ .Values.domain }}/proxy-uid'
        operator: DoesNotExist
    resourceRules:
    - apiGroups: ['']
      apiVersions: [v1]
      operations: [CREATE]
      resources: [pods]
      scope: Namespaced
  matchConditions:
  - name: has-cluster-rule
    expression: 'has(object.metadata.annotations) && ''{{ .Values.domain }}/elect'' in object.metadata.annotations
      && !(object.metadata.annotations[''{{ .Values.domain }}/elect''].trim().lowerAscii() in [''0'', ''false'',
      ''no'', ''off'']) && !object.spec.?schedulingGates.orValue([]).exists(g, g.name == ''multicluster-scheduler/placement'')
      && !((object.spec.?schedulerName.orValue('''') == ''mcs'' ? object.spec.?tolerations.orValue([]).exists(t,
      t.?effect.orValue('''') in ['''', ''NoSchedule''] && (t.?operator.orValue('''') == ''Exists'' ?
      t.?key.orValue('''') in ['''', ''virtual-kubelet.io/provider''] : t.?key.orValue('''') == ''virtual-kubelet.io/provider''
      && t.?value.orValue('''') == ''mcs'')) : (object.spec.?nodeSelector[?''virtual-kubelet.io/provider''].orValue('''')
      == ''mcs'' || object.spec.?nodeName.orValue('''').startsWith(''mcs-'')) && object.spec.?tolerations.orValue([]).exists(t,
      t.?key.orValue('''') == ''virtual-kubelet.io/provider'' && t.?operator.orValue('''') == ''Equal''
      && t.?value.orValue('''') == ''mcs'' && t.?effect.orValue('''') == ''NoSchedule''))) && !has(object.spec.nodeName)
      && !object.metadata.?ownerReferences.orValue([]).exists(o, o.kind == ''DaemonSet'' && o.?controller.orValue(false))
      && (object.spec.?topologySpreadConstraints.orValue([]).exists(t, t.whenUnsatisfiable != ''ScheduleAnyway''
      && ('','' + params.metadata.?annotations[?''{{ .Values.domain }}/cluster-labels''].orValue('''') +
      '','').contains('','' + t.topologyKey + ''='')) || (object.spec.?affinity.?podAffinity.?requiredDuringSchedulingIgnoredDuringExecution.orValue([])
      + object.spec.?affinity.?podAntiAffinity.?requiredDuringSchedulingIgnoredDuringExecution.orValue([])).exists(t,
      ('','' + params.metadata.?annotations[?''{{ .Values.domain }}/cluster-labels''].orValue('''') + '','').contains('',''
      + t.topologyKey + ''='')) || object.spec.?nodeSelector.orValue({}).exists(k, ('','' + params.metadata.?annotations[?''{{ .Values.domain }}/cluster-labels''].orValue('''')
      + '','').contains('','' + k + ''='')) || object.spec.?affinity.?nodeAffinity.?requiredDuringSchedulingIgnoredDuringExecution.?nodeSelectorTerms.orValue([]).exists(t,
      t.?matchExpressions.orValue([]).exists(e, ('','' + params.metadata.?annotations[?''{{ .Values.domain }}/cluster-labels''].orValue('''')
      + '','').contains('','' + e.key + ''='') && (e.operator != ''NotIn'' || e.?values.orValue([]).exists(v,
      ('','' + params.metadata.?annotations[?''{{ .Values.domain }}/cluster-labels''].orValue('''') + '','').contains('',''
      + e.key + ''='' + v + '',''))))))'
  variables: []
  validations:
  - expression: 'false'
    message: the node selector, affinity or topology spread of this pod uses a cluster label, so only
      mcs can place the pod, but the mcs webhook did not admit it. Create the pod again when the mcs agent
      of this cluster is running
    reason: Forbidden
  paramKind:
    apiVersion: v1
    kind: Node
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: mcs-fallback
spec:
  policyName: mcs-fallback
  validationActions: [Deny]
  paramRef:
    selector:
      matchLabels:
        '{{ .Values.domain }}/local': 'true'
    parameterNotFoundAction: Allow
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: mcs-agent-pods
spec:
  failurePolicy: Fail
  matchConstraints:
    matchPolicy: Equivalent
    namespaceSelector: {}
    objectSelector: {}
    resourceRules:
    - apiGroups: ['']
      apiVersions: [v1]
      operations: [CREATE, UPDATE, DELETE]
      resources: [pods]
      scope: Namespaced
    - apiGroups: ['']
      apiVersions: [v1]
      operations: [UPDATE]
      resources: [pods/status]
      scope: Namespaced
  matchConditions:
  - name: by-the-agent
    expression: request.userInfo.username == 'system:serviceaccount:{{ .Release.Namespace }}:mcs-agent'
  variables: []
  validations:
  - expression: 'request.operation == ''CREATE'' ? object.metadata.?labels[?''{{ .Values.domain }}/proxy-uid''].orValue('''')
      != '''' && namespaceObject.metadata.?labels[?''multicluster-scheduler''].orValue('''') == ''enabled''
      && request.namespace != ''{{ .Release.Namespace }}'' : oldObject.metadata.?labels[?''{{ .Values.domain }}/proxy-uid''].orValue('''')
      != '''' || (request.operation == ''UPDATE'' && request.?subResource.orValue('''') == '''' ? (oldObject.spec.?schedulingGates.orValue([]).exists(g,
      g.name == ''multicluster-scheduler/placement'') || oldObject.metadata.?annotations[?''{{ .Values.domain }}/placement''].orValue('''')
      != '''' || oldObject.metadata.?labels[?''{{ .Values.domain }}/hold''].orValue('''').startsWith(oldObject.metadata.uid
      + ''.'') || (has(oldObject.metadata.annotations) && ''{{ .Values.domain }}/elect'' in oldObject.metadata.annotations
      && !(oldObject.metadata.annotations[''{{ .Values.domain }}/elect''].trim().lowerAscii() in [''0'',
      ''false'', ''no'', ''off'']) && !has(oldObject.spec.nodeName) && namespaceObject.metadata.?labels[?''multicluster-scheduler''].orValue('''')
      == ''enabled'')) && object.spec.?containers.orValue([]) == oldObject.spec.?containers.orValue([])
      && object.spec.?initContainers.orValue([]) == oldObject.spec.?initContainers.orValue([]) && object.spec.?volumes.orValue([])
      == oldObject.spec.?volumes.orValue([]) : (oldObject.spec.?schedulerName.orValue('''') == ''mcs''
      || oldObject.spec.?nodeName.orValue('''').startsWith(''mcs-'') || oldObject.spec.?schedulingGates.orValue([]).exists(g,
      g.name == ''multicluster-scheduler/placement'') || (oldObject.metadata.?annotations[?''{{ .Values.domain }}/placement''].orValue('''')
      != '''' && !has(oldObject.spec.nodeName)) || oldObject.spec.?nodeSelector[?''virtual-kubelet.io/provider''].orValue('''')
      != '''' || ''{{ .Values.domain }}/delegate'' in oldObject.metadata.?finalizers.orValue([])))'
    message: the agent of mcs may create only delegates, in namespaces that opted in, and may change only
      elected pods, delegates and pods on virtual nodes
    reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: mcs-agent-pods
spec:
  policyName: mcs-agent-pods
  validationActions: [Deny]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: mcs-agent-bindings
spec:
  failurePolicy: Fail
  matchConstraints:
    matchPolicy: Equivalent
    namespaceSelector: {}
    objectSelector: {}
    resourceRules:
    - apiGroups: ['']
      apiVersions: [v1]
      operations: [CREATE]
      resources: [pods/binding]
      scope: Namespaced
  matchConditions:
  - name: by-the-agent
    expression: request.userInfo.username == 'system:serviceaccount:{{ .Release.Namespace }}:mcs-agent'
  variables: []
  validations:
  - expression: object.target.name.startsWith('mcs-') && (namespaceObject.metadata.?labels[?'multicluster-scheduler'].orValue('')
      == 'enabled' || object.metadata.?labels[?'virtual-kubelet.io/provider'].orValue('') == 'mcs')
    message: the agent of mcs may bind pods only to virtual nodes, in namespaces that opted in
    reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: mcs-agent-bindings
spec:
  policyName: mcs-agent-bindings
  validationActions: [Deny]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: mcs-agent-daemon-pods
spec:
  failurePolicy: Fail
  matchConstraints:
    matchPolicy: Equivalent
    namespaceSelector:
      matchExpressions:
      - key: multicluster-scheduler
        operator: NotIn
        values: [enabled]
    objectSelector:
      matchLabels:
        virtual-kubelet.io/provider: mcs
    resourceRules:
    - apiGroups: ['']
      apiVersions: [v1]
      operations: [CREATE]
      resources: [pods/binding]
      scope: Namespaced
  matchConditions:
  - name: by-the-agent
    expression: request.userInfo.username == 'system:serviceaccount:{{ .Release.Namespace }}:mcs-agent'
  variables: []
  validations:
  - expression: params.metadata.name != object.metadata.name
    message: the agent of mcs may bind only DaemonSet pods in namespaces that did not opt in
    reason: Forbidden
  paramKind:
    apiVersion: v1
    kind: Pod
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: mcs-agent-daemon-pods
spec:
  policyName: mcs-agent-daemon-pods
  validationActions: [Deny]
  paramRef:
    selector:
      matchExpressions:
      - key: pod-template-generation
        operator: DoesNotExist
    parameterNotFoundAction: Allow
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: mcs-agent-evictions
spec:
  failurePolicy: Fail
  matchConstraints:
    matchPolicy: Equivalent
    namespaceSelector: {}
    objectSelector: {}
    resourceRules:
    - apiGroups: ['']
      apiVersions: [v1]
      operations: [CREATE]
      resources: [pods/eviction]
      scope: Namespaced
  matchConditions:
  - name: by-the-agent
    expression: request.userInfo.username == 'system:serviceaccount:{{ .Release.Namespace }}:mcs-agent'
  variables: []
  validations:
  - expression: namespaceObject.metadata.?labels[?'multicluster-scheduler'].orValue('') == 'enabled'
    message: the agent of mcs may evict pods only in namespaces with the label multicluster-scheduler=enabled
    reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: mcs-agent-evictions
spec:
  policyName: mcs-agent-evictions
  validationActions: [Deny]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: mcs-agent-events
spec:
  failurePolicy: Fail
  matchConstraints:
    matchPolicy: Equivalent
    namespaceSelector: {}
    objectSelector: {}
    resourceRules:
    - apiGroups: ['']
      apiVersions: [v1]
      operations: [CREATE, UPDATE]
      resources: [events]
      scope: Namespaced
  matchConditions:
  - name: by-the-agent
    expression: request.userInfo.username == 'system:serviceaccount:{{ .Release.Namespace }}:mcs-agent'
  variables: []
  validations:
  - expression: namespaceObject.metadata.?labels[?'multicluster-scheduler'].orValue('') == 'enabled' ||
      object.reason == 'NotElected'
    message: the agent of mcs may write only NotElected Events in namespaces that did not opt in
    reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: mcs-agent-events
spec:
  policyName: mcs-agent-events
  validationActions: [Deny]
{{- if has "source" .Values.agent.roles }}
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: mcs-agent-nodes
spec:
  failurePolicy: Fail
  matchConstraints:
    matchPolicy: Equivalent
    namespaceSelector: {}
    objectSelector: {}
    resourceRules:
    - apiGroups: ['']
      apiVersions: [v1]
      operations: [CREATE, UPDATE, DELETE]
      resources: [nodes, nodes/status]
      scope: Cluster
  matchConditions:
  - name: by-the-agent
    expression: request.userInfo.username == 'system:serviceaccount:{{ .Release.Namespace }}:mcs-agent'
  variables: []
  validations:
  - expression: '(request.operation == ''CREATE'' ? object.metadata.name.startsWith(''mcs-'') && object.metadata.?labels[?''virtual-kubelet.io/provider''].orValue('''')
      == ''mcs'' : oldObject.metadata.?labels[?''virtual-kubelet.io/provider''].orValue('''') == ''mcs'')
      && (request.operation == ''DELETE'' || (object.spec.?taints.orValue([]).exists(t, t.key == ''virtual-kubelet.io/provider''
      && t.effect == ''NoSchedule'') && object.status.?allocatable[?''pods''].orValue(''0'') == ''0''))'
    message: the agent of mcs may write only virtual nodes, which must keep their taint and have no allocatable
      pods
    reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: mcs-agent-nodes
spec:
  policyName: mcs-agent-nodes
  validationActions: [Deny]
{{- end }}
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: mcs-agent-services
spec:
  failurePolicy: Fail
  matchConstraints:
    matchPolicy: Equivalent
    namespaceSelector: {}
    objectSelector: {}
    resourceRules:
    - apiGroups: ['']
      apiVersions: [v1]
      operations: [CREATE, UPDATE, DELETE]
      resources: [services]
      scope: Namespaced
  matchConditions:
  - name: by-the-agent
    expression: request.userInfo.username == 'system:serviceaccount:{{ .Release.Namespace }}:mcs-agent'
  variables: []
  validations:
  - expression: (request.operation == 'CREATE' || oldObject.metadata.?labels[?'{{ .Values.domain }}/source'].orValue('')
      != '') && (request.operation == 'DELETE' || (object.metadata.?labels[?'{{ .Values.domain }}/source'].orValue('')
      != '' && object.spec.?selector[?'{{ .Values.domain }}/source'].orValue('') == object.metadata.?labels[?'{{ .Values.domain }}/source'].orValue('')
      && object.spec.type == 'ClusterIP' && !has(object.spec.externalIPs)))
    message: the agent of mcs may write only its copies of Services, which must select the delegates of
      one source cluster
    reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: mcs-agent-services
spec:
  policyName: mcs-agent-services
  validationActions: [Deny]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: mcs-agent-endpoints
spec:
  failurePolicy: Fail
  matchConstraints:
    matchPolicy: Equivalent
    namespaceSelector: {}
    objectSelector: {}
    resourceRules:
    - apiGroups: [discovery.k8s.io]
      apiVersions: [v1]
      operations: [CREATE, UPDATE, DELETE]
      resources: [endpointslices]
      scope: Namespaced
  matchConditions:
  - name: by-the-agent
    expression: request.userInfo.username == 'system:serviceaccount:{{ .Release.Namespace }}:mcs-agent'
  variables: []
  validations:
  - expression: (request.operation == 'CREATE' || oldObject.metadata.?labels[?'endpointslice.kubernetes.io/managed-by'].orValue('')
      == 'mcs-gateway') && (request.operation == 'DELETE' || object.metadata.?labels[?'endpointslice.kubernetes.io/managed-by'].orValue('')
      == 'mcs-gateway')
    message: the agent of mcs may write only the EndpointSlices of its gateway
    reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: mcs-agent-endpoints
spec:
  policyName: mcs-agent-endpoints
  validationActions: [Deny]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: mcs-agent-leases
spec:
  failurePolicy: Fail
  matchConstraints:
    matchPolicy: Equivalent
    namespaceSelector:
      matchLabels:
        kubernetes.io/metadata.name: kube-node-lease
    objectSelector: {}
    resourceRules:
    - apiGroups: [coordination.k8s.io]
      apiVersions: [v1]
      operations: [CREATE, UPDATE, DELETE]
      resources: [leases]
      scope: Namespaced
  matchConditions:
  - name: by-the-agent
    expression: request.userInfo.username == 'system:serviceaccount:{{ .Release.Namespace }}:mcs-agent'
  variables: []
  validations:
  - expression: 'request.operation == ''CREATE'' ? object.metadata.name.startsWith(''mcs-'') && object.metadata.?labels[?''virtual-kubelet.io/provider''].orValue('''')
      == ''mcs'' : oldObject.metadata.?labels[?''virtual-kubelet.io/provider''].orValue('''') == ''mcs'''
    message: the agent of mcs may write only the Leases of virtual nodes in this namespace
    reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: mcs-agent-leases
spec:
  policyName: mcs-agent-leases
  validationActions: [Deny]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: mcs-agent-roles
spec:
  failurePolicy: Fail
  matchConstraints:
    matchPolicy: Equivalent
    namespaceSelector: {}
    objectSelector: {}
    resourceRules:
    - apiGroups: [rbac.authorization.k8s.io]
      apiVersions: [v1]
      operations: [CREATE, UPDATE]
      resources: [rolebindings]
      scope: Namespaced
  matchConditions:
  - name: by-the-agent
    expression: request.userInfo.username == 'system:serviceaccount:{{ .Release.Namespace }}:mcs-agent'
  variables: []
  validations:
  - expression: namespaceObject.metadata.?labels[?'multicluster-scheduler'].orValue('') == 'enabled' &&
      request.namespace != '{{ .Release.Namespace }}' && object.roleRef.name == 'mcs-copies' && object.subjects.all(s,
      s.kind == 'User' && s.name == 'system:serviceaccount:{{ .Release.Namespace }}:mcs-agent')
    message: the agent of mcs may bind only the role mcs-copies, only to itself, and only in namespaces
      with the label multicluster-scheduler=enabled
    reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: mcs-agent-roles
spec:
  policyName: mcs-agent-roles
  validationActions: [Deny]
{{- end }}
