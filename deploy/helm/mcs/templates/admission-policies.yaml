{{- /* `make chart` writes this file. */}}
{{- if .Values.agent.enabled }}
{{- if and (has "source" .Values.agent.roles) (or (.Values.relay).enabled .Values.agent.shareNamespace) }}
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: mcs-relay-pods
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
      resources: [pods/status]
      scope: Namespaced
  matchConditions:
  - name: by-the-relay
    expression: request.userInfo.username == 'system:serviceaccount:{{ .Release.Namespace }}:mcs-relay'
  variables: []
  validations:
  - expression: oldObject.spec.?nodeName.orValue('').startsWith('mcs-') && '{{ .Values.domain }}/delegate'
      in oldObject.metadata.?finalizers.orValue([]) && dyn(oldObject.metadata).all(k, k in ['managedFields']
      || k in dyn(object.metadata)) && dyn(object.metadata).all(k, k in ['managedFields'] || (k in dyn(oldObject.metadata)
      && dyn(object.metadata)[k] == dyn(oldObject.metadata)[k])) && dyn(oldObject.status).all(k, k in
      ['conditions', 'podIP', 'podIPs'] || k in dyn(object.status)) && dyn(object.status).all(k, k in
      ['conditions', 'podIP', 'podIPs'] || (k in dyn(oldObject.status) && dyn(object.status)[k] == dyn(oldObject.status)[k]))
      && (!has(object.status.podIP) || object.status.?podIPs == oldObject.status.?podIPs) && oldObject.status.?conditions.orValue([]).all(c,
      c in object.status.?conditions.orValue([]) || (c.type == 'Ready' && oldObject.status.?conditions.orValue([]).exists(r,
      r.type == 'Ready' && (r.status == 'True' || r.?reason.orValue('') == 'StandInNotReady')))) && object.status.?conditions.orValue([]).all(c,
      c in oldObject.status.?conditions.orValue([]) || (c.type == 'Ready' && oldObject.status.?conditions.orValue([]).exists(r,
      r.type == 'Ready' && (r.status == 'True' || r.?reason.orValue('') == 'StandInNotReady'))))
    message: the relay of mcs may only remove the addresses of a proxy, make a proxy unready, and revert
      that change of readiness
    reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: mcs-relay-pods
spec:
  policyName: mcs-relay-pods
  validationActions: [Deny]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: mcs-relay-leases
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
      operations: [UPDATE]
      resources: [leases]
      scope: Namespaced
  matchConditions:
  - name: by-the-relay
    expression: request.userInfo.username == 'system:serviceaccount:{{ .Release.Namespace }}:mcs-relay'
  variables: []
  validations:
  - expression: oldObject.metadata.?labels[?'virtual-kubelet.io/provider'].orValue('') == 'mcs' && dyn(oldObject.metadata).all(k,
      k in ['managedFields'] || k in dyn(object.metadata)) && dyn(object.metadata).all(k, k in ['managedFields']
      || (k in dyn(oldObject.metadata) && dyn(object.metadata)[k] == dyn(oldObject.metadata)[k])) && dyn(oldObject.spec).all(k,
      k in ['holderIdentity', 'renewTime'] || k in dyn(object.spec)) && dyn(object.spec).all(k, k in ['holderIdentity',
      'renewTime'] || (k in dyn(oldObject.spec) && dyn(object.spec)[k] == dyn(oldObject.spec)[k]))
    message: the relay of mcs may only renew the Leases of virtual nodes
    reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: mcs-relay-leases
spec:
  policyName: mcs-relay-leases
  validationActions: [Deny]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: mcs-stand-in-priority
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
      resources: [pods]
      scope: Namespaced
  matchConditions:
  - name: is-not-a-stand-in
    expression: object.spec.?priorityClassName.orValue('') == 'mcs-stand-in' && request.namespace != '{{ .Release.Namespace }}-stand-ins'
  variables: []
  validations:
  - expression: 'false'
    message: the PriorityClass mcs-stand-in is reserved for the stand-in pods of mcs. Use another priorityClassName
    reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: mcs-stand-in-priority
spec:
  policyName: mcs-stand-in-priority
  validationActions: [Deny]
{{- end }}
{{- if has "source" .Values.agent.roles }}
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: mcs-claim-hold
  annotations:
    helm.sh/resource-policy: keep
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
      resources: [persistentvolumeclaims, persistentvolumeclaims/status]
      scope: Namespaced
  matchConditions:
  - name: is-held
    expression: (object != null && (object.metadata.?labels[?'{{ .Values.domain }}/claim-hold'].hasValue()
      || ('{{ .Values.domain }}/claim-hold' in object.metadata.?finalizers.orValue([])))) || (oldObject
      != null && (oldObject.metadata.?labels[?'{{ .Values.domain }}/claim-hold'].hasValue() || ('{{ .Values.domain }}/claim-hold'
      in oldObject.metadata.?finalizers.orValue([]))))
  variables:
  - name: wasHeld
    expression: oldObject != null && oldObject.metadata.?labels[?'{{ .Values.domain }}/claim-hold'].hasValue()
  validations:
  - expression: request.userInfo.username == 'system:serviceaccount:{{ .Release.Namespace }}:mcs-agent'
      || (oldObject != null && !(object.metadata.?labels[?'{{ .Values.domain }}/claim-hold'] != oldObject.metadata.?labels[?'{{ .Values.domain }}/claim-hold'])
      && !(object.metadata.?labels[?'{{ .Values.domain }}/volume-cluster'] != oldObject.metadata.?labels[?'{{ .Values.domain }}/volume-cluster'])
      && (('{{ .Values.domain }}/claim-hold' in object.metadata.?finalizers.orValue([])) == ('{{ .Values.domain }}/claim-hold'
      in oldObject.metadata.?finalizers.orValue([])) || (has(dyn(oldObject).metadata.deletionTimestamp)
      && authorizer.group('admissionregistration.k8s.io').resource('validatingadmissionpolicies').name('mcs-claim-hold').check('delete').allowed())))
    message: only mcs writes the label and the finalizer {{ .Values.domain }}/claim-hold and the label {{ .Values.domain }}/volume-cluster
      of a claim that is getting a volume in another cluster. Leave them unchanged on an existing claim,
      and remove them from the manifest of a new claim. If mcs is gone, a cluster administrator can delete
      the claim and then remove the finalizer
    reason: Forbidden
  - expression: '!object.metadata.?labels[?''{{ .Values.domain }}/claim-hold''].hasValue() || ((!object.metadata.?annotations[?''volume.kubernetes.io/selected-node''].hasValue()
      || (variables.wasHeld && !(object.metadata.?annotations[?''volume.kubernetes.io/selected-node'']
      != oldObject.metadata.?annotations[?''volume.kubernetes.io/selected-node'']))) && (!object.metadata.?annotations[?''volume.kubernetes.io/storage-provisioner''].hasValue()
      || (variables.wasHeld && !(object.metadata.?annotations[?''volume.kubernetes.io/storage-provisioner'']
      != oldObject.metadata.?annotations[?''volume.kubernetes.io/storage-provisioner'']))) && (!object.metadata.?annotations[?''volume.beta.kubernetes.io/storage-provisioner''].hasValue()
      || (variables.wasHeld && !(object.metadata.?annotations[?''volume.beta.kubernetes.io/storage-provisioner'']
      != oldObject.metadata.?annotations[?''volume.beta.kubernetes.io/storage-provisioner'']))) && (!has(object.spec.volumeName)
      || object.spec.?volumeName.orValue('''') == ''mcs-'' + dyn(object).metadata.uid || (variables.wasHeld
      && object.spec.?volumeName == oldObject.spec.?volumeName)))'
    message: this claim cannot get a volume here, because it is getting a volume in the cluster that its
      label {{ .Values.domain }}/volume-cluster names. Its pods must run in that cluster
    reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: mcs-claim-hold
  annotations:
    helm.sh/resource-policy: keep
spec:
  policyName: mcs-claim-hold
  validationActions: [Deny]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: mcs-agent-volumes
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
      resources: [persistentvolumes]
      scope: Cluster
  matchConditions:
  - name: by-the-agent
    expression: request.userInfo.username == 'system:serviceaccount:{{ .Release.Namespace }}:mcs-agent'
  variables: []
  validations:
  - expression: request.operation != 'CREATE' || (object.spec.?csi.?driver.orValue('') == 'placeholder.multicluster-scheduler'
      && dyn(object.spec.csi).all(k, k in ['driver', 'volumeHandle']) && size(object.spec.?claimRef.?uid.orValue(''))
      == 36 && object.metadata.name == 'mcs-' + object.spec.claimRef.uid && size(object.spec.csi.volumeHandle.split('/'))
      == 4 && object.spec.csi.volumeHandle.split('/')[1] == dyn(object.spec.claimRef)[?'namespace'].orValue('')
      && object.spec.csi.volumeHandle.split('/')[2].endsWith('-' + object.spec.claimRef.uid) && has(object.spec.nodeAffinity)
      && object.spec.nodeAffinity.required.nodeSelectorTerms.all(t, t.?matchExpressions.orValue([]).exists(e,
      e.key == '{{ .Values.domain }}/volume-cluster' && e.operator == 'In')) && !has(dyn(object).metadata.ownerReferences))
    message: the agent of mcs may create only placeholder volumes, each for the guest claim of its own
      claim
    reason: Forbidden
  - expression: request.operation != 'UPDATE' || (oldObject.spec.?csi.?driver.orValue('') == 'placeholder.multicluster-scheduler'
      && dyn(object).?metadata.?labels == dyn(oldObject).?metadata.?labels && dyn(object).?metadata.?annotations
      == dyn(oldObject).?metadata.?annotations && object.metadata.?finalizers.orValue([]) == oldObject.metadata.?finalizers.orValue([])
      && dyn(object).metadata.?ownerReferences == dyn(oldObject).metadata.?ownerReferences && [dyn(object).?spec,
      dyn(oldObject).?spec].all(m, m.orValue({}).all(k, k in ['capacity'] || dyn(object).?spec[?k] ==
      dyn(oldObject).?spec[?k])))
    message: the agent of mcs may change only the capacity of placeholder volumes
    reason: Forbidden
  - expression: request.operation != 'DELETE' || (oldObject.spec.?csi.?driver.orValue('') == 'placeholder.multicluster-scheduler'
      && oldObject.status.?phase.orValue('') == 'Released' && oldObject.spec.persistentVolumeReclaimPolicy
      == 'Delete')
    message: the agent of mcs may delete only Released placeholder volumes with the reclaim policy Delete
    reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: mcs-agent-volumes
spec:
  policyName: mcs-agent-volumes
  validationActions: [Deny]
{{- end }}
{{- if has "target" .Values.agent.roles }}
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: mcs-guest-claims
spec:
  failurePolicy: Fail
  matchConstraints:
    matchPolicy: Equivalent
    namespaceSelector: {}
    objectSelector:
      matchExpressions:
      - key: '{{ .Values.domain }}/guest'
        operator: Exists
    resourceRules:
    - apiGroups: ['']
      apiVersions: [v1]
      operations: [CREATE, UPDATE]
      resources: [persistentvolumeclaims, persistentvolumeclaims/status]
      scope: Namespaced
  matchConditions:
  - name: set-by-others
    expression: request.userInfo.username != 'system:serviceaccount:{{ .Release.Namespace }}:mcs-agent'
      && object.metadata.?labels[?'{{ .Values.domain }}/guest'].orValue('') != '' && (oldObject == null
      || object.metadata.?labels[?'{{ .Values.domain }}/guest'] != oldObject.metadata.?labels[?'{{ .Values.domain }}/guest'])
  variables: []
  validations:
  - expression: object.metadata.?labels[?'{{ .Values.domain }}/guest'].orValue('') == 'used'
    message: set the label {{ .Values.domain }}/guest to used, or remove it. With any other value, mcs could
      treat this claim as empty and delete it
    reason: Forbidden
  - expression: '!has(dyn(object).metadata.ownerReferences)'
    message: a claim with an owner cannot be a guest claim. Remove the label {{ .Values.domain }}/guest
      from the claim or from its template
    reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: mcs-guest-claims
spec:
  policyName: mcs-guest-claims
  validationActions: [Deny]
{{- end }}
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: mcs-agent-claims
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
      resources: [persistentvolumeclaims, persistentvolumeclaims/status]
      scope: Namespaced
  matchConditions:
  - name: by-the-agent
    expression: request.userInfo.username == 'system:serviceaccount:{{ .Release.Namespace }}:mcs-agent'
  variables: []
  validations:
  - expression: request.operation != 'CREATE' || (request.namespace != '{{ .Release.Namespace }}' && object.metadata.?labels[?'{{ .Values.domain }}/guest'].orValue('')
      != '' && object.metadata.?labels[?'{{ .Values.domain }}/source'].orValue('') != '' && object.metadata.name.startsWith('mcs-'
      + object.metadata.?labels[?'{{ .Values.domain }}/source'].orValue('') + '-') && object.metadata.?labels[?'{{ .Values.domain }}/guest'].orValue('')
      == 'created' && namespaceObject.metadata.?labels[?'multicluster-scheduler'].orValue('') == 'enabled'
      && ['ALL', string(object.metadata.?labels[?'{{ .Values.domain }}/source'].orValue(''))].exists(c,
      namespaceObject.metadata.?labels[?('from.multicluster-scheduler/' + c)].orValue('') == 'enabled')
      && dyn(object.spec).all(k, k in ['accessModes', 'resources', 'storageClassName', 'volumeMode'])
      && object.spec.?storageClassName.orValue('') != '' && !has(dyn(object).metadata.ownerReferences))
    message: the agent of mcs may create only empty guest claims that have a StorageClass, in namespaces
      that are open to their source
    reason: Forbidden
  - expression: request.operation != 'UPDATE' || (!(oldObject.metadata.?labels[?'{{ .Values.domain }}/guest'].orValue('')
      != '' && oldObject.metadata.?labels[?'{{ .Values.domain }}/source'].orValue('') != '' && oldObject.metadata.name.startsWith('mcs-'
      + oldObject.metadata.?labels[?'{{ .Values.domain }}/source'].orValue('') + '-')) || (request.?subResource.orValue('')
      == '' && (object.metadata.?labels[?'{{ .Values.domain }}/guest'].orValue('') == oldObject.metadata.?labels[?'{{ .Values.domain }}/guest'].orValue('')
      || (oldObject.metadata.?labels[?'{{ .Values.domain }}/guest'].orValue('') == 'created' && object.metadata.?labels[?'{{ .Values.domain }}/guest'].orValue('')
      in ['open', 'abandoned']) || (oldObject.metadata.?labels[?'{{ .Values.domain }}/guest'].orValue('')
      == 'open' && object.metadata.?labels[?'{{ .Values.domain }}/guest'].orValue('') in ['used', 'abandoned']))
      && [dyn(object).?metadata.?labels, dyn(oldObject).?metadata.?labels].all(m, m.orValue({}).all(k,
      k in ['{{ .Values.domain }}/guest'] || dyn(object).?metadata.?labels[?k] == dyn(oldObject).?metadata.?labels[?k]))
      && [dyn(object).?metadata.?annotations, dyn(oldObject).?metadata.?annotations].all(m, m.orValue({}).all(k,
      k in ['{{ .Values.domain }}/mounted-by'] || dyn(object).?metadata.?annotations[?k] == dyn(oldObject).?metadata.?annotations[?k]))
      && object.metadata.?finalizers.orValue([]).filter(f, !(f in ['kubernetes.io/pvc-protection'])) ==
      oldObject.metadata.?finalizers.orValue([]).filter(f, !(f in ['kubernetes.io/pvc-protection'])) &&
      dyn(object).metadata.?ownerReferences == dyn(oldObject).metadata.?ownerReferences && (has(dyn(oldObject).metadata.deletionTimestamp)
      || object.metadata.?finalizers == oldObject.metadata.?finalizers) && [dyn(object).?spec, dyn(oldObject).?spec].all(m,
      m.orValue({}).all(k, k in ['resources'] || dyn(object).?spec[?k] == dyn(oldObject).?spec[?k]))))
    message: the agent of mcs may only resize a guest claim and advance its state
    reason: Forbidden
  - expression: 'request.operation != ''UPDATE'' || ((oldObject.metadata.?labels[?''{{ .Values.domain }}/guest''].orValue('''')
      != '''' && oldObject.metadata.?labels[?''{{ .Values.domain }}/source''].orValue('''') != '''' && oldObject.metadata.name.startsWith(''mcs-''
      + oldObject.metadata.?labels[?''{{ .Values.domain }}/source''].orValue('''') + ''-'')) || (request.dryRun
      && object.metadata.?annotations[?''volume.kubernetes.io/selected-node''].hasValue()) || (request.?subResource.orValue('''')
      == ''status'' ? (oldObject.spec.?volumeName.orValue('''').startsWith(''mcs-'') && dyn(object).?metadata.?labels
      == dyn(oldObject).?metadata.?labels && dyn(object).?metadata.?annotations == dyn(oldObject).?metadata.?annotations
      && object.metadata.?finalizers.orValue([]) == oldObject.metadata.?finalizers.orValue([]) && dyn(object).metadata.?ownerReferences
      == dyn(oldObject).metadata.?ownerReferences) : ((!((object.metadata.?labels[?''{{ .Values.domain }}/claim-hold''].hasValue()
      && (object.metadata.?labels[?''{{ .Values.domain }}/claim-hold''] != oldObject.metadata.?labels[?''{{ .Values.domain }}/claim-hold'']
      || object.metadata.?labels[?''{{ .Values.domain }}/volume-cluster''] != oldObject.metadata.?labels[?''{{ .Values.domain }}/volume-cluster'']))
      || ((''{{ .Values.domain }}/claim-hold'' in object.metadata.?finalizers.orValue([])) && !(''{{ .Values.domain }}/claim-hold''
      in oldObject.metadata.?finalizers.orValue([])))) || (namespaceObject.metadata.?labels[?''multicluster-scheduler''].orValue('''')
      == ''enabled'' && [''ALL'', string(object.metadata.?labels[?''{{ .Values.domain }}/volume-cluster''].orValue(''''))].exists(c,
      namespaceObject.metadata.?labels[?(''volumes.multicluster-scheduler/'' + c)].orValue('''') == ''enabled'')))
      && [dyn(object).?metadata.?labels, dyn(oldObject).?metadata.?labels].all(m, m.orValue({}).all(k,
      k in [''{{ .Values.domain }}/claim-hold'', ''{{ .Values.domain }}/volume-cluster''] || dyn(object).?metadata.?labels[?k]
      == dyn(oldObject).?metadata.?labels[?k])) && [dyn(object).?metadata.?annotations, dyn(oldObject).?metadata.?annotations].all(m,
      m.orValue({}).all(k, k in [''{{ .Values.domain }}/abandoned-guest''] || dyn(object).?metadata.?annotations[?k]
      == dyn(oldObject).?metadata.?annotations[?k])) && object.metadata.?finalizers.orValue([]).filter(f,
      !(f in [''{{ .Values.domain }}/claim-hold''])) == oldObject.metadata.?finalizers.orValue([]).filter(f,
      !(f in [''{{ .Values.domain }}/claim-hold''])) && dyn(object).metadata.?ownerReferences == dyn(oldObject).metadata.?ownerReferences
      && [dyn(object).?spec, dyn(oldObject).?spec].all(m, m.orValue({}).all(k, k in [''volumeName''] ||
      dyn(object).?spec[?k] == dyn(oldObject).?spec[?k])) && (object.spec.?volumeName == oldObject.spec.?volumeName
      || object.spec.?volumeName.orValue('''') == ''mcs-'' + dyn(object).metadata.uid))))'
    message: the agent of mcs may only hold a claim for a target that a volumes.multicluster-scheduler/
      label of its namespace allows, release the claim, bind it to its placeholder, and then write its
      status
    reason: Forbidden
  - expression: request.operation != 'DELETE' || (oldObject.metadata.?labels[?'{{ .Values.domain }}/guest'].orValue('')
      != '' && oldObject.metadata.?labels[?'{{ .Values.domain }}/source'].orValue('') != '' && oldObject.metadata.name.startsWith('mcs-'
      + oldObject.metadata.?labels[?'{{ .Values.domain }}/source'].orValue('') + '-'))
    message: the agent of mcs may delete only guest claims
    reason: Forbidden
  {{- if not (has "source" .Values.agent.roles) }}
  - expression: request.operation != 'UPDATE' || (oldObject.metadata.?labels[?'{{ .Values.domain }}/guest'].orValue('')
      != '' && oldObject.metadata.?labels[?'{{ .Values.domain }}/source'].orValue('') != '' && oldObject.metadata.name.startsWith('mcs-'
      + oldObject.metadata.?labels[?'{{ .Values.domain }}/source'].orValue('') + '-'))
    message: the agent of mcs may change only guest claims
    reason: Forbidden
  {{- end }}
  {{- if not (has "target" .Values.agent.roles) }}
  - expression: request.operation != 'UPDATE' || (!(oldObject.metadata.?labels[?'{{ .Values.domain }}/guest'].orValue('')
      != '' && oldObject.metadata.?labels[?'{{ .Values.domain }}/source'].orValue('') != '' && oldObject.metadata.name.startsWith('mcs-'
      + oldObject.metadata.?labels[?'{{ .Values.domain }}/source'].orValue('') + '-')))
    message: the agent of mcs may not change guest claims
    reason: Forbidden
  {{- end }}
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: mcs-agent-claims
spec:
  policyName: mcs-agent-claims
  validationActions: [Deny]
{{- if and (has "target" .Values.agent.roles) (not .Values.agent.skipVolumePolicy) }}
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: mcs-guest-volumes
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
      resources: [persistentvolumes]
      scope: Cluster
  matchConditions:
  - name: binds-a-claim-of-a-source
    expression: '!has(oldObject.spec.claimRef) && object.spec.?claimRef.?name.orValue('''').matches(''^mcs-(.+)-[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$|-mcs-remote$'')'
  variables: []
  validations:
  - expression: '!object.metadata.?annotations[?''pv.kubernetes.io/bound-by-controller''].hasValue() ||
      !has(object.spec.claimRef.uid)'
    message: the claim of another cluster cannot get an existing volume automatically. An administrator
      must delete this volume, or reserve it by setting the name and the namespace in its claimRef
    reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: mcs-guest-volumes
spec:
  policyName: mcs-guest-volumes
  validationActions: [Deny]
{{- end }}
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
      + ''.''))) ? ((has(request.subResource) ? request.subResource : '''') != '''' ? !has(oldObject.spec.nodeName)
      : (has(oldObject.spec.nodeName) && ((has(object.metadata.annotations) && ''{{ .Values.domain }}/elect''
      in object.metadata.annotations ? [object.metadata.annotations[''{{ .Values.domain }}/elect'']] : [])
      != (has(oldObject.metadata.annotations) && ''{{ .Values.domain }}/elect'' in oldObject.metadata.annotations
      ? [oldObject.metadata.annotations[''{{ .Values.domain }}/elect'']] : []) || (has(object.metadata.annotations)
      && ''{{ .Values.domain }}/clustername'' in object.metadata.annotations ? [object.metadata.annotations[''{{ .Values.domain }}/clustername'']]
      : []) != (has(oldObject.metadata.annotations) && ''{{ .Values.domain }}/clustername'' in oldObject.metadata.annotations
      ? [oldObject.metadata.annotations[''{{ .Values.domain }}/clustername'']] : [])))) : ((object.spec.?schedulerName.orValue('''')
      == ''mcs'' ? object.spec.?tolerations.orValue([]).exists(t, t.?effect.orValue('''') in ['''', ''NoSchedule'']
      && (t.?operator.orValue('''') == ''Exists'' ? t.?key.orValue('''') in ['''', ''virtual-kubelet.io/provider'']
      : t.?key.orValue('''') == ''virtual-kubelet.io/provider'' && t.?value.orValue('''') == ''mcs''))
      : (object.spec.?nodeSelector[?''virtual-kubelet.io/provider''].orValue('''') == ''mcs'' || object.spec.?nodeName.orValue('''').startsWith(''mcs-''))
      && object.spec.?tolerations.orValue([]).exists(t, t.?key.orValue('''') == ''virtual-kubelet.io/provider''
      && t.?operator.orValue('''') == ''Equal'' && t.?value.orValue('''') == ''mcs'' && t.?effect.orValue('''')
      == ''NoSchedule'')))'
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
    message: cannot add a debug container to an elected pod that has no node yet. Wait until the pod has
      started
    reason: Forbidden
  - expression: variables.change != 'resize'
    message: cannot resize an elected pod that has no node yet. Wait until the pod has started, or create
      it again with the new resources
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
  name: mcs-hold-list
spec:
  failurePolicy: Fail
  matchConstraints:
    matchPolicy: Equivalent
    namespaceSelector:
      matchExpressions:
      - key: '{{ .Values.domain }}/hold-list'
        operator: Exists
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
  matchConditions: []
  variables: []
  validations:
  - expression: '!namespaceObject.metadata.?annotations[?''{{ .Values.domain }}/hold-list''].orValue('''').contains(''
      '' + object.metadata.name + ''/'' + (size(object.metadata.?uid.orValue('''')) < 8 ? '''' : object.metadata.?uid.orValue('''').substring(0,
      8)))'
    message: mcs holds this pod, because the pod may start in another cluster or must let other pods go
      first. mcs ends the hold when the pod may run in this cluster. If the pod has no label {{ .Values.domain }}/hold
      and the mcs agent is down, run `kubectl label namespace NAMESPACE {{ .Values.domain }}/hold-list-`
    reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: mcs-hold-list
spec:
  policyName: mcs-hold-list
  validationActions: [Deny]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: mcs-hold-list-changes
spec:
  failurePolicy: Fail
  matchConstraints:
    matchPolicy: Equivalent
    namespaceSelector: {}
    objectSelector:
      matchExpressions:
      - key: '{{ .Values.domain }}/hold-list'
        operator: Exists
    resourceRules:
    - apiGroups: ['']
      apiVersions: [v1]
      operations: [UPDATE]
      resources: [namespaces, namespaces/status, namespaces/finalize]
      scope: Cluster
  matchConditions:
  - name: not-by-mcs
    expression: request.userInfo.username != 'system:serviceaccount:{{ .Release.Namespace }}:mcs-agent'
      && (object.metadata.?labels[?'{{ .Values.domain }}/hold-list'] != oldObject.metadata.?labels[?'{{ .Values.domain }}/hold-list']
      || object.metadata.?annotations[?'{{ .Values.domain }}/hold-list'] != oldObject.metadata.?annotations[?'{{ .Values.domain }}/hold-list'])
  variables: []
  validations:
  - expression: '!object.metadata.?labels[?''{{ .Values.domain }}/hold-list''].hasValue()'
    message: only mcs writes the label and the annotation {{ .Values.domain }}/hold-list, which keep pods
      from running twice. Leave both unchanged, or remove the label
    reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: mcs-hold-list-changes
spec:
  policyName: mcs-hold-list-changes
  validationActions: [Deny]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: mcs-hold
spec:
  failurePolicy: Fail
  matchConstraints:
    matchPolicy: Equivalent
    namespaceSelector:
      matchExpressions:
      - key: '{{ .Values.domain }}/hold-list'
        operator: NotIn
        values: [complete]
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
    message: mcs holds this pod, because the pod may start in another cluster or must let other pods go
      first. mcs ends the hold when the pod may run in this cluster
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
      && t.?value.orValue('''') == ''mcs'' && t.?effect.orValue('''') == ''NoSchedule''))) && !(has(object.spec.nodeName)
      || object.metadata.?ownerReferences.orValue([]).exists(o, o.kind == ''DaemonSet'' && o.?controller.orValue(false)))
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
      of this cluster is running and mcs is switched on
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
  name: mcs-namespace-fallback
spec:
  failurePolicy: Fail
  matchConstraints:
    matchPolicy: Equivalent
    namespaceSelector:
      matchLabels:
        multicluster-scheduler: enabled
      matchExpressions:
      - key: '{{ .Values.domain }}/elect'
        operator: In
        values: [jobs, all]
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
    expression: '!object.metadata.?annotations[?''{{ .Values.domain }}/elect''].hasValue() && !(has(object.spec.nodeName)
      || object.metadata.?ownerReferences.orValue([]).exists(o, o.kind == ''DaemonSet'' && o.?controller.orValue(false)))
      && ((object.metadata.?annotations[?''{{ .Values.domain }}/clustername''].orValue('''').trim() != ''''
      && !('','' + params.metadata.?annotations[?''{{ .Values.domain }}/cluster-labels''].orValue('''')
      + '','').contains('',cluster.clusterset.k8s.io='' + object.metadata.?annotations[?''{{ .Values.domain }}/clustername''].orValue('''').trim()
      + '','')) || object.metadata.?annotations[?''{{ .Values.domain }}/group-size''].hasValue() || object.spec.?topologySpreadConstraints.orValue([]).exists(t,
      t.whenUnsatisfiable != ''ScheduleAnyway'' && ('','' + params.metadata.?annotations[?''{{ .Values.domain }}/cluster-labels''].orValue('''')
      + '','').contains('','' + t.topologyKey + ''='')) || (object.spec.?affinity.?podAffinity.?requiredDuringSchedulingIgnoredDuringExecution.orValue([])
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
  - expression: namespaceObject.metadata.?labels[?'{{ .Values.domain }}/elect'].orValue('') != 'all' &&
      !(object.spec.?restartPolicy.orValue('') in ['Never', 'OnFailure'])
    message: this pod is elected by its namespace, and has a cluster name, a pod group or a rule about
      cluster labels, so only mcs can place the pod. However, the mcs webhook did not admit it. Create
      the pod again when the mcs agent of this cluster is running and mcs is switched on
    reason: Forbidden
  paramKind:
    apiVersion: v1
    kind: Node
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: mcs-namespace-fallback
spec:
  policyName: mcs-namespace-fallback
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
  name: mcs-elect-label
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
      resources: [namespaces]
      scope: Cluster
  matchConditions:
  - name: has-elect
    expression: object.metadata.?labels[?'{{ .Values.domain }}/elect'].hasValue() || object.metadata.?annotations[?'{{ .Values.domain }}/elect'].hasValue()
  variables: []
  validations:
  - expression: '!object.metadata.?labels[?''{{ .Values.domain }}/elect''].hasValue() || object.metadata.?labels[?''{{ .Values.domain }}/elect''].orValue('''')
      in [''jobs'', ''all''] || object.metadata.?labels[?''{{ .Values.domain }}/elect''].orValue('''') in
      [''0'', ''false'', ''no'', ''off'']'
    message: the label {{ .Values.domain }}/elect elects no pods with this value. Use jobs for the pods
      that run to completion, or all for all pods
    reason: Forbidden
  - expression: '!object.metadata.?annotations[?''{{ .Values.domain }}/elect''].hasValue() || object.metadata.?labels[?''{{ .Values.domain }}/elect''].hasValue()'
    message: the annotation {{ .Values.domain }}/elect does nothing on a Namespace. Set the label {{ .Values.domain }}/elect
      to jobs or all instead
    reason: Forbidden
  - expression: '!(object.metadata.?labels[?''{{ .Values.domain }}/elect''].orValue('''') in [''jobs'',
      ''all'']) || object.metadata.?labels[?''multicluster-scheduler''].orValue('''') == ''enabled'''
    message: the label {{ .Values.domain }}/elect elects no pods until the namespace is enabled for mcs.
      Add the label multicluster-scheduler=enabled
    reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: mcs-elect-label
spec:
  policyName: mcs-elect-label
  validationActions: [Warn]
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
  - expression: 'request.namespace == ''{{ .Release.Namespace }}-stand-ins'' ? (request.operation == ''CREATE''
      ? (object.metadata.?labels[?''{{ .Values.domain }}/stand-in-for''].orValue('''') != '''' && dyn(object).?metadata.?labels.orValue({}).all(k,
      k == ''{{ .Values.domain }}/stand-in-for'' || k + ''='' + object.metadata.labels[k] in [''app.kubernetes.io/name=mcs-stand-in'',
      ''sidecar.istio.io/inject=false'', ''istio.io/dataplane-mode=none'', ''kuma.io/sidecar-injection=disabled'',
      ''velero.io/exclude-from-backup=true''] || (dyn(object.metadata).?managedFields.orValue([]).exists(m,
      m.?fieldsV1[?''f:metadata''].hasValue()) && !dyn(object.metadata).?managedFields.orValue([]).exists(m,
      m.?fieldsV1[?''f:metadata''][?''f:labels''][?''f:'' + k].hasValue()))) && dyn(object).?metadata.?annotations.orValue({}).all(k,
      k == ''{{ .Values.domain }}/stand-in-route'' || k + ''='' + object.metadata.annotations[k] in [''cluster-autoscaler.kubernetes.io/safe-to-evict=true'',
      ''linkerd.io/inject=disabled'', ''consul.hashicorp.com/connect-inject=false''] || (dyn(object.metadata).?managedFields.orValue([]).exists(m,
      m.?fieldsV1[?''f:metadata''].hasValue()) && !dyn(object.metadata).?managedFields.orValue([]).exists(m,
      m.?fieldsV1[?''f:metadata''][?''f:annotations''][?''f:'' + k].hasValue()))) && object.spec.?automountServiceAccountToken.orValue(true)
      == false && (object.spec.?serviceAccountName.orValue(''default'') == ''default'' || (dyn(object.metadata).?managedFields.orValue([]).exists(m,
      m.?fieldsV1[?''f:metadata''].hasValue()) && !dyn(object.metadata).?managedFields.orValue([]).exists(m,
      m.?fieldsV1[?''f:spec''][?''f:serviceAccountName''].hasValue()))) && object.spec.?securityContext.?runAsNonRoot.orValue(false)
      == true && !object.spec.?priorityClassName.orValue('''').startsWith(''system-'') && !has(object.spec.nodeName)
      && !has(object.spec.hostNetwork) && !has(object.spec.hostPID) && !has(object.spec.hostIPC) && (!has(object.spec.volumes)
      || (dyn(object.metadata).?managedFields.orValue([]).exists(m, m.?fieldsV1[?''f:metadata''].hasValue())
      && !dyn(object.metadata).?managedFields.orValue([]).exists(m, m.?fieldsV1[?''f:spec''][?''f:volumes''].hasValue())))
      && (!has(object.spec.initContainers) || (dyn(object.metadata).?managedFields.orValue([]).exists(m,
      m.?fieldsV1[?''f:metadata''].hasValue()) && !dyn(object.metadata).?managedFields.orValue([]).exists(m,
      m.?fieldsV1[?''f:spec''][?''f:initContainers''].hasValue()))) && (!has(object.spec.hostAliases)
      || (dyn(object.metadata).?managedFields.orValue([]).exists(m, m.?fieldsV1[?''f:metadata''].hasValue())
      && !dyn(object.metadata).?managedFields.orValue([]).exists(m, m.?fieldsV1[?''f:spec''][?''f:hostAliases''].hasValue())))
      && (!has(object.spec.dnsConfig) || (dyn(object.metadata).?managedFields.orValue([]).exists(m, m.?fieldsV1[?''f:metadata''].hasValue())
      && !dyn(object.metadata).?managedFields.orValue([]).exists(m, m.?fieldsV1[?''f:spec''][?''f:dnsConfig''].hasValue())))
      && object.spec.containers.all(c, c.name == ''stand-in'' ? (c.?command.orValue([]) == [''python'',
      ''-I'', ''-m'', ''mcs.stand_in'', ''mcs-relay.{{ .Release.Namespace }}.svc'', ''10200'', ''10199'',
      ''$(POD_UID)''] && (!has(c.args) || (dyn(object.metadata).?managedFields.orValue([]).exists(m, m.?fieldsV1[?''f:metadata''].hasValue())
      && !dyn(object.metadata).?managedFields.orValue([]).exists(m, m.?fieldsV1[?''f:spec''][?''f:containers''][?''k:{"name":"stand-in"}''][?''f:args''].hasValue())))
      && (!has(c.envFrom) || (dyn(object.metadata).?managedFields.orValue([]).exists(m, m.?fieldsV1[?''f:metadata''].hasValue())
      && !dyn(object.metadata).?managedFields.orValue([]).exists(m, m.?fieldsV1[?''f:spec''][?''f:containers''][?''k:{"name":"stand-in"}''][?''f:envFrom''].hasValue())))
      && (!has(c.lifecycle) || (dyn(object.metadata).?managedFields.orValue([]).exists(m, m.?fieldsV1[?''f:metadata''].hasValue())
      && !dyn(object.metadata).?managedFields.orValue([]).exists(m, m.?fieldsV1[?''f:spec''][?''f:containers''][?''k:{"name":"stand-in"}''][?''f:lifecycle''].hasValue())))
      && (!has(c.startupProbe) || (dyn(object.metadata).?managedFields.orValue([]).exists(m, m.?fieldsV1[?''f:metadata''].hasValue())
      && !dyn(object.metadata).?managedFields.orValue([]).exists(m, m.?fieldsV1[?''f:spec''][?''f:containers''][?''k:{"name":"stand-in"}''][?''f:startupProbe''].hasValue())))
      && (!has(c.volumeMounts) || (dyn(object.metadata).?managedFields.orValue([]).exists(m, m.?fieldsV1[?''f:metadata''].hasValue())
      && !dyn(object.metadata).?managedFields.orValue([]).exists(m, m.?fieldsV1[?''f:spec''][?''f:containers''][?''k:{"name":"stand-in"}''][?''f:volumeMounts''].hasValue())))
      && (!has(c.volumeDevices) || (dyn(object.metadata).?managedFields.orValue([]).exists(m, m.?fieldsV1[?''f:metadata''].hasValue())
      && !dyn(object.metadata).?managedFields.orValue([]).exists(m, m.?fieldsV1[?''f:spec''][?''f:containers''][?''k:{"name":"stand-in"}''][?''f:volumeDevices''].hasValue())))
      && c.?env.orValue([]).all(e, (e.name == ''POD_UID'' && e.?valueFrom.?fieldRef.?fieldPath.orValue('''')
      == ''metadata.uid'') || (dyn(object.metadata).?managedFields.orValue([]).exists(m, m.?fieldsV1[?''f:metadata''].hasValue())
      && e.name.matches(''^[-._a-zA-Z0-9]+$'') && !dyn(object.metadata).?managedFields.orValue([]).exists(m,
      m.?fieldsV1[?''f:spec''][?''f:containers''][?''k:{"name":"stand-in"}''][?''f:env''][?''k:{"name":"''
      + e.name + ''"}''].hasValue()))) && has(c.readinessProbe) && (!has(c.readinessProbe) || (has(c.readinessProbe.tcpSocket)
      && !has(c.readinessProbe.tcpSocket.host))) && (!has(c.livenessProbe) || (has(c.livenessProbe.tcpSocket)
      && !has(c.livenessProbe.tcpSocket.host))) && c.?securityContext.?allowPrivilegeEscalation.orValue(true)
      == false) : (dyn(object.metadata).?managedFields.orValue([]).exists(m, m.?fieldsV1[?''f:metadata''].hasValue())
      && c.name.matches(''^[-._a-zA-Z0-9]+$'') && !dyn(object.metadata).?managedFields.orValue([]).exists(m,
      m.?fieldsV1[?''f:spec''][?''f:containers''][?''k:{"name":"'' + c.name + ''"}''].hasValue())))) :
      request.operation == ''DELETE'' || (request.?subResource.orValue('''') == '''' && object.spec ==
      oldObject.spec)) : (request.operation == ''CREATE'' ? object.metadata.?labels[?''{{ .Values.domain }}/proxy-uid''].orValue('''')
      != '''' && namespaceObject.metadata.?labels[?''multicluster-scheduler''].orValue('''') == ''enabled''
      && request.namespace != ''{{ .Release.Namespace }}'' : oldObject.metadata.?labels[?''{{ .Values.domain }}/proxy-uid''].orValue('''')
      != '''' || (request.operation == ''UPDATE'' && request.?subResource.orValue('''') == '''' ? (oldObject.spec.?schedulingGates.orValue([]).exists(g,
      g.name == ''multicluster-scheduler/placement'') || oldObject.metadata.?annotations[?''{{ .Values.domain }}/placement''].orValue('''')
      != '''' || oldObject.metadata.?labels[?''{{ .Values.domain }}/hold''].orValue('''').startsWith(oldObject.metadata.uid
      + ''.'') || ((has(oldObject.metadata.annotations) && ''{{ .Values.domain }}/elect'' in oldObject.metadata.annotations
      && !(oldObject.metadata.annotations[''{{ .Values.domain }}/elect''].trim().lowerAscii() in [''0'',
      ''false'', ''no'', ''off'']) || !oldObject.metadata.?annotations[?''{{ .Values.domain }}/elect''].hasValue()
      && object.metadata.?labels[?''{{ .Values.domain }}/volume-cluster''].orValue('''') != '''' && oldObject.spec.?volumes.orValue([]).exists(v,
      has(v.persistentVolumeClaim) && object.metadata.?annotations[?''{{ .Values.domain }}/elect''].orValue('''')
      == ''by-claim/'' + v.persistentVolumeClaim.claimName)) && !has(oldObject.spec.nodeName) && namespaceObject.metadata.?labels[?''multicluster-scheduler''].orValue('''')
      == ''enabled'')) && object.spec.?containers.orValue([]) == oldObject.spec.?containers.orValue([])
      && object.spec.?initContainers.orValue([]) == oldObject.spec.?initContainers.orValue([]) && object.spec.?volumes.orValue([])
      == oldObject.spec.?volumes.orValue([]) : (oldObject.spec.?schedulerName.orValue('''') == ''mcs''
      || oldObject.spec.?nodeName.orValue('''').startsWith(''mcs-'') || oldObject.spec.?schedulingGates.orValue([]).exists(g,
      g.name == ''multicluster-scheduler/placement'') || (oldObject.metadata.?annotations[?''{{ .Values.domain }}/placement''].orValue('''')
      != '''' && !has(oldObject.spec.nodeName)) || oldObject.spec.?nodeSelector[?''virtual-kubelet.io/provider''].orValue('''')
      != '''' || ''{{ .Values.domain }}/delegate'' in oldObject.metadata.?finalizers.orValue([]))))'
    message: the agent of mcs may create only delegates, in namespaces that opted in, and stand-in pods.
      It may change only these pods, elected pods and pods on virtual nodes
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
  name: mcs-agent-adoptions
spec:
  failurePolicy: Fail
  matchConstraints:
    matchPolicy: Equivalent
    namespaceSelector: {}
    objectSelector:
      matchExpressions:
      - key: '{{ .Values.domain }}/volume-cluster'
        operator: Exists
    resourceRules:
    - apiGroups: ['']
      apiVersions: [v1]
      operations: [UPDATE]
      resources: [pods]
      scope: Namespaced
  matchConditions:
  - name: by-the-agent
    expression: request.userInfo.username == 'system:serviceaccount:{{ .Release.Namespace }}:mcs-agent'
  variables: []
  validations:
  - expression: oldObject.metadata.?annotations[?'{{ .Values.domain }}/elect'].hasValue() || object.metadata.?annotations[?'{{ .Values.domain }}/elect'].orValue('')
      != 'by-claim/' + params.metadata.name || params.spec.?volumeName.orValue('').startsWith('mcs-')
    message: the agent of mcs may elect an existing pod only if it mounts a claim whose data is in another
      cluster
    reason: Forbidden
  paramKind:
    apiVersion: v1
    kind: PersistentVolumeClaim
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: mcs-agent-adoptions
spec:
  policyName: mcs-agent-adoptions
  validationActions: [Deny]
  paramRef:
    selector: {}
    parameterNotFoundAction: Allow
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: mcs-agent-delegate-changes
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
      resources: [pods/ephemeralcontainers, pods/resize]
      scope: Namespaced
  matchConditions:
  - name: by-the-agent
    expression: request.userInfo.username == 'system:serviceaccount:{{ .Release.Namespace }}:mcs-agent'
  variables: []
  validations:
  - expression: oldObject.metadata.?labels[?'{{ .Values.domain }}/proxy-uid'].orValue('') != '' || (request.subResource
      == 'resize' && request.namespace == '{{ .Release.Namespace }}-stand-ins' && oldObject.metadata.?labels[?'{{ .Values.domain }}/stand-in-for'].orValue('')
      != '')
    message: the agent of mcs may resize only delegates and stand-in pods, and may debug only delegates
    reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: mcs-agent-delegate-changes
spec:
  policyName: mcs-agent-delegate-changes
  validationActions: [Deny]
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
  - expression: '(request.operation == ''CREATE'' || oldObject.metadata.?labels[?''{{ .Values.domain }}/source''].orValue('''')
      != '''') && (request.operation == ''DELETE'' || (object.metadata.?labels[?''{{ .Values.domain }}/source''].orValue('''')
      != '''' && !has(object.spec.externalIPs) && (request.namespace == ''{{ .Release.Namespace }}'' ? (object.metadata.name.startsWith(''alias-'')
      && object.spec.type == ''ClusterIP'' && object.spec.?selector[?''app.kubernetes.io/name''].orValue('''')
      == ''mcs-relay'' && object.spec.?ports.orValue([]).all(p, type(p.targetPort) == int && p.targetPort
      >= 20000 && p.targetPort < 30000)) : ((object.spec.type == ''ClusterIP'' && object.spec.?selector[?''{{ .Values.domain }}/source''].orValue('''')
      == object.metadata.?labels[?''{{ .Values.domain }}/source''].orValue('''')) || (!has(object.spec.selector)
      && (object.spec.type == ''ExternalName'' || object.spec.?clusterIP.orValue('''') == ''None'')) ||
      (!(request.operation == ''CREATE'') && oldObject.spec.type == ''ExternalName'' && has(oldObject.spec.selector)
      && object.spec.type == ''ClusterIP'' && object.spec.?selector.orValue({}) == oldObject.spec.selector)))))'
    message: the agent of mcs may write only its copies of Services, which must select the delegates of
      one source cluster, and its alias Services and name Services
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
  - expression: (request.operation == 'CREATE' || (oldObject.metadata.?labels[?'endpointslice.kubernetes.io/managed-by'].orValue('')
      == 'mcs-gateway' || (oldObject.metadata.?labels[?'endpointslice.kubernetes.io/managed-by'].orValue('')
      == 'mcs-names' && (!has(oldObject.ports) || oldObject.ports == null || size(oldObject.ports) ==
      0)))) && (request.operation == 'DELETE' || (object.metadata.?labels[?'endpointslice.kubernetes.io/managed-by'].orValue('')
      == 'mcs-gateway' || (object.metadata.?labels[?'endpointslice.kubernetes.io/managed-by'].orValue('')
      == 'mcs-names' && (!has(object.ports) || object.ports == null || size(object.ports) == 0))))
    message: the agent of mcs may write only the EndpointSlices of its gateway and of its name Services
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
  name: mcs-agent-dns-zones
spec:
  failurePolicy: Fail
  matchConstraints:
    matchPolicy: Equivalent
    namespaceSelector:
      matchLabels:
        kubernetes.io/metadata.name: {{ .Release.Namespace | quote }}
    objectSelector: {}
    resourceRules:
    - apiGroups: ['']
      apiVersions: [v1]
      operations: [CREATE, UPDATE, DELETE]
      resources: [configmaps]
      scope: Namespaced
  matchConditions:
  - name: by-the-agent
    expression: request.userInfo.username == 'system:serviceaccount:{{ .Release.Namespace }}:mcs-agent'
  variables: []
  validations:
  - expression: '(request.operation == ''DELETE'' ? oldObject : object).metadata.name.startsWith(''mcs-dns-'')'
    message: the agent of mcs may write only the ConfigMaps named mcs-dns-* in its own namespace
    reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: mcs-agent-dns-zones
spec:
  policyName: mcs-agent-dns-zones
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
      request.namespace != '{{ .Release.Namespace }}' && (object.roleRef.name == 'mcs-copies' || (object.roleRef.name
      == 'mcs-agent-exec' && object.metadata.?labels[?'multicluster-scheduler/created-for'].orValue('')
      != '' && namespaceObject.metadata.?labels[?'multicluster-scheduler/created-for'].orValue('') !=
      '')) && object.subjects.all(s, s.kind == 'User' && s.name == 'system:serviceaccount:{{ .Release.Namespace }}:mcs-agent')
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
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: mcs-agent-tokens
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
      resources: [serviceaccounts/token]
      scope: Namespaced
  matchConditions:
  - name: by-the-agent
    expression: request.userInfo.username == 'system:serviceaccount:{{ .Release.Namespace }}:mcs-agent'
  variables: []
  validations:
  - expression: object.spec.?boundObjectRef.?kind.orValue('') == 'Pod' && object.spec.expirationSeconds
      <= 3600
    message: the agent of mcs may request only tokens that are bound to a pod and expire within an hour
    reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: mcs-agent-tokens
spec:
  policyName: mcs-agent-tokens
  validationActions: [Deny]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: mcs-agent-lent-accounts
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
      resources: [serviceaccounts/token]
      scope: Namespaced
  matchConditions:
  - name: by-the-agent
    expression: request.userInfo.username == 'system:serviceaccount:{{ .Release.Namespace }}:mcs-agent'
  variables: []
  validations:
  - expression: params.metadata.name != request.name || params.metadata.?labels.orValue({}).exists(k,
      k.startsWith('to.multicluster-scheduler/') && params.metadata.labels[k] == 'enabled') || namespaceObject.metadata.?labels.orValue({}).exists(k,
      k.startsWith('to.multicluster-scheduler/') && namespaceObject.metadata.labels[k] == 'all')
    message: the agent of mcs may request tokens only for ServiceAccounts that a to.multicluster-scheduler/
      label lends
    reason: Forbidden
  paramKind:
    apiVersion: v1
    kind: ServiceAccount
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: mcs-agent-lent-accounts
spec:
  policyName: mcs-agent-lent-accounts
  validationActions: [Deny]
  paramRef:
    selector: {}
    parameterNotFoundAction: Deny
{{- if has "source" .Values.agent.roles }}
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: mcs-agent-certificates
spec:
  failurePolicy: Fail
  matchConstraints:
    matchPolicy: Equivalent
    namespaceSelector: {}
    objectSelector: {}
    resourceRules:
    - apiGroups: [certificates.k8s.io]
      apiVersions: [v1]
      operations: [CREATE]
      resources: [certificatesigningrequests]
      scope: Cluster
  matchConditions:
  - name: by-the-agent
    expression: request.userInfo.username == 'system:serviceaccount:{{ .Release.Namespace }}:mcs-agent'
  variables: []
  validations:
  - expression: object.spec.usages.all(u, u in ['digital signature', 'server auth'])
    message: the agent of mcs may request only serving certificates
    reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: mcs-agent-certificates
spec:
  policyName: mcs-agent-certificates
  validationActions: [Deny]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: mcs-agent-own-pods
spec:
  failurePolicy: Fail
  matchConstraints:
    matchPolicy: Equivalent
    namespaceSelector:
      matchLabels:
        kubernetes.io/metadata.name: {{ .Release.Namespace | quote }}
    objectSelector: {}
    resourceRules:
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
  - expression: '!request.userInfo.username.endsWith('':'' + oldObject.spec.serviceAccountName)'
    message: the agent of mcs may not change the status of its own pods
    reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: mcs-agent-own-pods
spec:
  policyName: mcs-agent-own-pods
  validationActions: [Deny]
{{- end }}
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: mcs-agent-hold-lists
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
      resources: [namespaces]
      scope: Cluster
  matchConditions:
  - name: by-the-agent
    expression: request.userInfo.username == 'system:serviceaccount:{{ .Release.Namespace }}:mcs-agent'
  variables: []
  validations:
  - expression: (oldObject.metadata.?labels[?'multicluster-scheduler'].orValue('') == 'enabled' || object.metadata.?annotations[?'{{ .Values.domain }}/hold-list'].orValue('')
      in ['', oldObject.metadata.?annotations[?'{{ .Values.domain }}/hold-list'].orValue('')]) && object.metadata.?labels.orValue({}).all(k,
      k == '{{ .Values.domain }}/hold-list' || object.metadata.?labels[?k] == oldObject.metadata.?labels[?k])
      && oldObject.metadata.?labels.orValue({}).all(k, k == '{{ .Values.domain }}/hold-list' || object.metadata.?labels[?k]
      == oldObject.metadata.?labels[?k]) && object.metadata.?annotations.orValue({}).all(k, k == '{{ .Values.domain }}/hold-list'
      || object.metadata.?annotations[?k] == oldObject.metadata.?annotations[?k]) && oldObject.metadata.?annotations.orValue({}).all(k,
      k == '{{ .Values.domain }}/hold-list' || object.metadata.?annotations[?k] == oldObject.metadata.?annotations[?k])
      && dyn(object).metadata.?finalizers == dyn(oldObject).metadata.?finalizers && dyn(object).metadata.?ownerReferences
      == dyn(oldObject).metadata.?ownerReferences
    message: the agent of mcs may change only the label and the annotation {{ .Values.domain }}/hold-list
      of a namespace, and may list pods only in namespaces that opted in
    reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: mcs-agent-hold-lists
spec:
  policyName: mcs-agent-hold-lists
  validationActions: [Deny]
{{- if and (has "source" .Values.agent.roles) (or (.Values.relay).enabled .Values.agent.shareNamespace) }}
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: mcs-agent-stand-in-image
spec:
  failurePolicy: Fail
  matchConstraints:
    matchPolicy: Equivalent
    namespaceSelector:
      matchLabels:
        kubernetes.io/metadata.name: '{{ .Release.Namespace }}-stand-ins'
    objectSelector: {}
    resourceRules:
    - apiGroups: ['']
      apiVersions: [v1]
      operations: [CREATE]
      resources: [pods]
      scope: Namespaced
  matchConditions:
  - name: by-the-agent
    expression: request.userInfo.username == 'system:serviceaccount:{{ .Release.Namespace }}:mcs-agent'
  variables: []
  validations:
  - expression: object.spec.containers.all(c, c.name != 'stand-in' || c.image == '{{ .Values.image }}' ||
      params.spec.containers.exists(p, p.name in ['agent', 'relay'] && p.image == c.image))
    message: the agent of mcs may create stand-in pods only with the image in the manifests of mcs, or
      with the image that all pods of the agent and the relay run. If another tool rewrites image names,
      pass the rewritten name as --image
    reason: Forbidden
  paramKind:
    apiVersion: v1
    kind: Pod
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: mcs-agent-stand-in-image
spec:
  policyName: mcs-agent-stand-in-image
  validationActions: [Deny]
  paramRef:
    namespace: {{ .Release.Namespace | quote }}
    selector:
      matchExpressions:
      - key: app.kubernetes.io/name
        operator: In
        values: [mcs-agent, mcs-relay]
    parameterNotFoundAction: Deny
{{- end }}
{{- if has "target" .Values.agent.roles }}
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: mcs-agent-namespaces
spec:
  failurePolicy: Fail
  matchConstraints:
    matchPolicy: Equivalent
    namespaceSelector: {}
    objectSelector: {}
    resourceRules:
    - apiGroups: ['']
      apiVersions: [v1]
      operations: [CREATE, DELETE]
      resources: [namespaces]
      scope: Cluster
    - apiGroups: ['']
      apiVersions: [v1]
      operations: [CREATE]
      resources: [resourcequotas]
      scope: Namespaced
    - apiGroups: ['']
      apiVersions: [v1]
      operations: [CREATE]
      resources: [limitranges]
      scope: Namespaced
    - apiGroups: [networking.k8s.io]
      apiVersions: [v1]
      operations: [CREATE]
      resources: [networkpolicies]
      scope: Namespaced
  matchConditions:
  - name: by-the-agent
    expression: request.userInfo.username == 'system:serviceaccount:{{ .Release.Namespace }}:mcs-agent'
  variables: []
  validations:
  - expression: 'request.kind.kind != ''Namespace'' ? (object.metadata.?labels[?''multicluster-scheduler/created-for''].orValue('''')
      != '''' && namespaceObject.metadata.?labels[?''multicluster-scheduler/created-for''].orValue('''')
      != '''') : request.operation == ''CREATE'' ? object.metadata.?labels[?''multicluster-scheduler/created-for''].orValue('''')
      != '''' : oldObject.metadata.?labels[?''multicluster-scheduler/created-for''].orValue('''') != '''''
    message: the agent of mcs may create and delete namespaces, and create their quotas and policies,
      only with the label multicluster-scheduler/created-for
    reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: mcs-agent-namespaces
spec:
  policyName: mcs-agent-namespaces
  validationActions: [Deny]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: mcs-agent-templates
spec:
  failurePolicy: Fail
  matchConstraints:
    matchPolicy: Equivalent
    namespaceSelector:
      matchExpressions:
      - key: multicluster-scheduler/created-for
        operator: Exists
    objectSelector:
      matchExpressions:
      - key: multicluster-scheduler/created-for
        operator: Exists
    resourceRules:
    - apiGroups: ['']
      apiVersions: [v1]
      operations: [CREATE]
      resources: [namespaces]
      scope: Cluster
    - apiGroups: ['']
      apiVersions: [v1]
      operations: [CREATE]
      resources: [resourcequotas]
      scope: Namespaced
    - apiGroups: ['']
      apiVersions: [v1]
      operations: [CREATE]
      resources: [limitranges]
      scope: Namespaced
    - apiGroups: [networking.k8s.io]
      apiVersions: [v1]
      operations: [CREATE]
      resources: [networkpolicies]
      scope: Namespaced
    - apiGroups: [rbac.authorization.k8s.io]
      apiVersions: [v1]
      operations: [CREATE]
      resources: [rolebindings]
      scope: Namespaced
  matchConditions:
  - name: by-the-agent
    expression: request.userInfo.username == 'system:serviceaccount:{{ .Release.Namespace }}:mcs-agent'
  variables:
  - name: name
    expression: 'request.kind.kind == ''Namespace'' ? object.metadata.name : request.namespace'
  - name: source
    expression: 'request.kind.kind == ''Namespace'' ? object.metadata.?labels[?''multicluster-scheduler/created-for''].orValue('''')
      : namespaceObject.metadata.?labels[?''multicluster-scheduler/created-for''].orValue('''')'
  - name: template
    expression: dyn(params).spec.?sources[?variables.source].?namespaces.or(dyn(params).spec.?sources[?'ALL'].?namespaces).orValue(dyn({}))
  - name: matches
    expression: variables.source != 'ALL' && !variables.name.matches('^(default|(kube|mcs|openshift|gke|gmp)(-.*)?|.*-system|.*-stand-ins)$')
      && variables.template.?patterns.orValue([]).exists(p, variables.name.matches('^' + p.replace('*',
      '.*') + '$'))
  validations:
  - expression: variables.matches
    message: the agent of mcs may create only namespaces that match a pattern of the TenancyPolicy, and
      whose name is not reserved
    reason: Forbidden
  - expression: request.kind.kind != 'Namespace' || (object.metadata.labels[?('multicluster-scheduler')].orValue('')
      == 'enabled' && object.metadata.labels[?('from.multicluster-scheduler/' + variables.source)].orValue('')
      == 'enabled' && object.metadata.labels[?('multicluster-scheduler/created-for')].orValue('') == variables.source
      && object.metadata.labels[?('pod-security.kubernetes.io/enforce')].orValue('') == variables.template.?podSecurity.orValue('baseline')
      && object.metadata.labels[?('kubernetes.io/metadata.name')].orValue('') == variables.name && variables.template.?labels.orValue({}).all(k,
      object.metadata.labels[?k] == variables.template.?labels.orValue({})[?k]) && dyn(object).?metadata.?labels.orValue({}).all(k,
      k == 'multicluster-scheduler' || k == 'from.multicluster-scheduler/' + variables.source || k ==
      'multicluster-scheduler/created-for' || k == 'pod-security.kubernetes.io/enforce' || k == 'kubernetes.io/metadata.name'
      || k in variables.template.?labels.orValue({}) || (dyn(object.metadata).?managedFields.orValue([]).exists(m,
      m.?fieldsV1[?'f:metadata'].hasValue()) && !dyn(object.metadata).?managedFields.orValue([]).exists(m,
      m.?fieldsV1[?'f:metadata'][?'f:labels'][?'f:' + k].hasValue()))) && variables.template.?annotations.orValue({}).all(k,
      object.metadata.?annotations[?k] == variables.template.?annotations.orValue({})[?k]) && dyn(object).?metadata.?annotations.orValue({}).all(k,
      k in variables.template.?annotations.orValue({}) || (dyn(object.metadata).?managedFields.orValue([]).exists(m,
      m.?fieldsV1[?'f:metadata'].hasValue()) && !dyn(object.metadata).?managedFields.orValue([]).exists(m,
      m.?fieldsV1[?'f:metadata'][?'f:annotations'][?'f:' + k].hasValue()))) && (!has(dyn(object).metadata.finalizers)
      || (dyn(object.metadata).?managedFields.orValue([]).exists(m, m.?fieldsV1[?'f:metadata'].hasValue())
      && !dyn(object.metadata).?managedFields.orValue([]).exists(m, m.?fieldsV1[?'f:metadata'][?'f:finalizers'].hasValue())))
      && (!has(dyn(object).metadata.ownerReferences) || (dyn(object.metadata).?managedFields.orValue([]).exists(m,
      m.?fieldsV1[?'f:metadata'].hasValue()) && !dyn(object.metadata).?managedFields.orValue([]).exists(m,
      m.?fieldsV1[?'f:metadata'][?'f:ownerReferences'].hasValue()))))
    message: the agent of mcs may create a Namespace only as the template in the TenancyPolicy describes
      it
    reason: Forbidden
  - expression: request.kind.kind != 'ResourceQuota' || (object.metadata.name == 'mcs' && !has(dyn(object).spec.scopes)
      && !has(dyn(object).spec.scopeSelector) && dyn(object).?spec.?hard.orValue({}).all(k, k in variables.template.?quota.orValue({})
      || (dyn(object.metadata).?managedFields.orValue([]).exists(m, m.?fieldsV1[?'f:metadata'].hasValue())
      && !dyn(object.metadata).?managedFields.orValue([]).exists(m, m.?fieldsV1[?'f:spec'][?'f:hard'][?'f:'
      + k].hasValue()))) && variables.template.?quota.orValue({}).all(k, quantity(dyn(object).spec.hard[k]).compareTo(quantity(string(variables.template.?quota.orValue({})[k])))
      == 0))
    message: the agent of mcs may create a ResourceQuota only as the template in the TenancyPolicy describes
      it
    reason: Forbidden
  - expression: request.kind.kind != 'LimitRange' || (object.metadata.name == 'mcs' && has(variables.template.limitRange)
      && size(dyn(object).spec.limits) == 1 && dyn(object).spec.limits[0].type == 'Container' && variables.template.limitRange.all(f,
      variables.template.limitRange[f].all(k, quantity(dyn(object).spec.limits[0][f][k]).compareTo(quantity(string(variables.template.limitRange[f][k])))
      == 0)))
    message: the agent of mcs may create a LimitRange only as the template in the TenancyPolicy describes
      it
    reason: Forbidden
  - expression: request.kind.kind != 'NetworkPolicy' || (object.metadata.name == 'mcs' && has(variables.template.networkPolicy)
      && size(dyn(object).spec.?podSelector.orValue({})) == 0 && ['policyTypes', 'ingress', 'egress'].all(f,
      dyn(object).spec[?f].orValue([]) == variables.template.networkPolicy[?f].orValue([])))
    message: the agent of mcs may create a NetworkPolicy only as the template in the TenancyPolicy describes
      it
    reason: Forbidden
  - expression: request.kind.kind != 'RoleBinding' || (variables.template.?allowExec.orValue(false))
    message: the agent of mcs may create a RoleBinding only as the template in the TenancyPolicy describes
      it
    reason: Forbidden
  paramKind:
    apiVersion: '{{ .Values.domain }}/v1'
    kind: TenancyPolicy
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: mcs-agent-templates
spec:
  policyName: mcs-agent-templates
  validationActions: [Deny]
  paramRef:
    name: default
    parameterNotFoundAction: Deny
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: mcs-agent-template-pods
spec:
  failurePolicy: Fail
  matchConstraints:
    matchPolicy: Equivalent
    namespaceSelector:
      matchExpressions:
      - key: multicluster-scheduler/created-for
        operator: Exists
    objectSelector:
      matchExpressions:
      - key: '{{ .Values.domain }}/proxy-uid'
        operator: Exists
    resourceRules:
    - apiGroups: ['']
      apiVersions: [v1]
      operations: [CREATE]
      resources: [pods]
      scope: Namespaced
  matchConditions:
  - name: by-the-agent
    expression: request.userInfo.username == 'system:serviceaccount:{{ .Release.Namespace }}:mcs-agent'
  variables:
  - name: name
    expression: 'request.kind.kind == ''Namespace'' ? object.metadata.name : request.namespace'
  - name: source
    expression: 'request.kind.kind == ''Namespace'' ? object.metadata.?labels[?''multicluster-scheduler/created-for''].orValue('''')
      : namespaceObject.metadata.?labels[?''multicluster-scheduler/created-for''].orValue('''')'
  - name: template
    expression: dyn(params).spec.?sources[?variables.source].?namespaces.or(dyn(params).spec.?sources[?'ALL'].?namespaces).orValue(dyn({}))
  - name: matches
    expression: variables.source != 'ALL' && !variables.name.matches('^(default|(kube|mcs|openshift|gke|gmp)(-.*)?|.*-system|.*-stand-ins)$')
      && variables.template.?patterns.orValue([]).exists(p, variables.name.matches('^' + p.replace('*',
      '.*') + '$'))
  validations:
  - expression: variables.matches
    message: the agent of mcs may create pods only in the namespaces that the TenancyPolicy allows
    reason: Forbidden
  - expression: '!has(variables.template.priorityClasses) || object.spec.?priorityClassName.orValue('''')
      == '''' || object.spec.priorityClassName == ''mcs-guest'' || object.spec.priorityClassName in variables.template.priorityClasses'
    message: the agent of mcs may use only the PriorityClasses that the TenancyPolicy allows in this namespace
    reason: Forbidden
  paramKind:
    apiVersion: '{{ .Values.domain }}/v1'
    kind: TenancyPolicy
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: mcs-agent-template-pods
spec:
  policyName: mcs-agent-template-pods
  validationActions: [Deny]
  paramRef:
    name: default
    parameterNotFoundAction: Deny
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: mcs-agent-template-quota
spec:
  failurePolicy: Fail
  matchConstraints:
    matchPolicy: Equivalent
    namespaceSelector:
      matchExpressions:
      - key: multicluster-scheduler/created-for
        operator: Exists
    objectSelector:
      matchExpressions:
      - key: '{{ .Values.domain }}/proxy-uid'
        operator: Exists
    resourceRules:
    - apiGroups: ['']
      apiVersions: [v1]
      operations: [CREATE]
      resources: [pods]
      scope: Namespaced
  matchConditions:
  - name: by-the-agent
    expression: request.userInfo.username == 'system:serviceaccount:{{ .Release.Namespace }}:mcs-agent'
  variables: []
  validations:
  - expression: '!dyn(params).spec.?hard.hasValue() || dyn(params).status.?hard.hasValue()'
    message: the agent of mcs may create pods only after the ResourceQuota has taken effect
    reason: Forbidden
  paramKind:
    apiVersion: v1
    kind: ResourceQuota
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: mcs-agent-template-quota
spec:
  policyName: mcs-agent-template-quota
  validationActions: [Deny]
  paramRef:
    name: mcs
    parameterNotFoundAction: Deny
{{- end }}
{{- if has "source" .Values.agent.roles }}
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: mcs-queries
spec:
  failurePolicy: Fail
  matchConstraints:
    matchPolicy: Equivalent
    namespaceSelector: {}
    objectSelector: {}
    resourceRules:
    - apiGroups:
      - {{ .Values.domain | quote }}
      apiVersions: [v1]
      operations: [CREATE]
      resources: [placementqueries]
      scope: Cluster
  matchConditions: []
  variables: []
  validations:
  - expression: request.?dryRun.orValue(false)
    message: a PlacementQuery cannot be stored. Use `kubectl mcs`, which sends it as a dry run
    reason: Forbidden
  - expression: authorizer.group('').resource('pods').namespace(object.spec.podNamespace).check('list').allowed()
    message: a PlacementQuery needs permission to list the pods that it is about
    reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: mcs-queries
spec:
  policyName: mcs-queries
  validationActions: [Deny]
{{- end }}
{{- end }}
