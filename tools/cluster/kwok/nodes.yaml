# A node that KWOK manages becomes Ready, and its Lease keeps it Ready. It keeps the capacity,
# addresses and versions that it was created with.
apiVersion: kwok.x-k8s.io/v1alpha1
kind: Stage
metadata: {name: node-ready}
spec:
  resourceRef: {apiGroup: v1, kind: Node}
  selector:
    matchExpressions:
    - key: '.status.conditions.[] | select(.type == "Ready") | .status'
      operator: NotIn
      values: ["True"]
  steps:
  - patch:
      subresource: status
      root: status
      template: |
        {{ $now := Now }}
        conditions:
        {{ range NodeConditions }}
        - type: {{ .type }}
          status: {{ .status | Quote }}
          reason: {{ .reason }}
          message: {{ .message | Quote }}
          lastHeartbeatTime: {{ $now | Quote }}
          lastTransitionTime: {{ $now | Quote }}
        {{ end }}
---
# A kubelet writes its node's status every five minutes even if nothing has changed.
apiVersion: kwok.x-k8s.io/v1alpha1
kind: Stage
metadata: {name: node-heartbeat}
spec:
  resourceRef: {apiGroup: v1, kind: Node}
  selector:
    matchExpressions:
    - key: '.status.conditions.[] | select(.type == "Ready") | .status'
      operator: In
      values: ["True"]
  delay: {durationMilliseconds: 300000, jitterDurationMilliseconds: 330000}
  steps:
  - patch:
      subresource: status
      root: status
      template: |
        {{ $now := Now }}
        conditions:
        {{ range NodeConditions }}
        - type: {{ .type }}
          status: {{ .status | Quote }}
          reason: {{ .reason }}
          message: {{ .message | Quote }}
          lastHeartbeatTime: {{ $now | Quote }}
        {{ end }}
