# How a pod lives on a node that KWOK plays the kubelet for. Annotations of the pod steer it; all are
# optional, and all work on mcs delegates too, because mcs copies annotations of others.
#
#   kwok.mcs/start-after: "2s"      Pending (ContainerCreating) for so long; else 20 ms
#   kwok.mcs/run-for: "10s"         ends after this time; without it (and without exit-code) it runs on
#   kwok.mcs/exit-code: "3"         how it ends: 0 is Succeeded, else Failed; alone: at once
#   kwok.mcs/reason: "OOMKilled"    of the terminated container, else Completed or Error
#   kwok.mcs/message: "disk full"   its termination message
#   kwok.mcs/stop-after: "5s"       how long it takes to stop once deleted, at most its grace; else 20 ms
#   kwok.mcs/stop-code: "0"         the exit code when it is deleted, else 143
#
# Durations of run-for and start-after are Go's ("1m30s", "250ms"), stop-after takes whole seconds.
# A pod with an end ends whatever its restartPolicy; nothing is ever restarted.
# The code, reason and message are those of the container that the annotation
# kubectl.kubernetes.io/default-container names, else of the first; the others end with 0.
#
# kwok.mcs/finish-at is ours: written when the pod starts, so that neither later changes of the pod nor
# a restart of KWOK move its end. A test may set it on a running pod, to end it at that time.
apiVersion: kwok.x-k8s.io/v1alpha1
kind: Stage
metadata: {name: pod-run}
spec:
  resourceRef: {apiGroup: v1, kind: Pod}
  selector:
    matchExpressions:
    - {key: .metadata.deletionTimestamp, operator: DoesNotExist}
    - {key: .status.phase, operator: In, values: [Pending]}
  delay:
    durationMilliseconds: 20
    durationFrom: {jq: {expression: '.metadata.annotations["kwok.mcs/start-after"]'}}
  steps:
  - patch:
      subresource: status
      template: |
        {{ $now := now }}
        {{ $time := dateInZone "2006-01-02T15:04:05Z" $now "UTC" }}
        {{ $uid := .metadata.uid }}
        {{ $annotations := or .metadata.annotations dict }}
        {{ $runFor := index $annotations "kwok.mcs/run-for" }}
        {{ if or $runFor (index $annotations "kwok.mcs/exit-code") }}
        {{ $end := mustDateModify (printf "+%s" (or $runFor "0s")) $now }}
        metadata:
          annotations:
            kwok.mcs/finish-at: {{ dateInZone "2006-01-02T15:04:05.000000Z" $end "UTC" | Quote }}
        {{ end }}
        status:
          phase: Running
          observedGeneration: {{ or .metadata.generation 0 }}
          startTime: {{ $time }}
          {{ $node := .spec.nodeName }}
          hostIP: {{ NodeIPWith $node | Quote }}
          hostIPs: [{ip: {{ NodeIPWith $node | Quote }}}]
          {{ $ip := PodIPWith $node (or .spec.hostNetwork false) $uid .metadata.name .metadata.namespace }}
          podIP: {{ $ip | Quote }}
          podIPs: [{ip: {{ $ip | Quote }}}]
          conditions:
          {{ range list "PodReadyToStartContainers" "Initialized" "Ready" "ContainersReady" }}
          - {type: {{ . }}, status: "True", lastTransitionTime: {{ $time }}}
          {{ end }}
          {{ range .spec.readinessGates }}
          - {type: {{ .conditionType | Quote }}, status: "True", lastTransitionTime: {{ $time }}}
          {{ end }}
          initContainerStatuses:
          {{ range .spec.initContainers }}
          - name: {{ .name | Quote }}
            image: {{ .image | Quote }}
            imageID: ""
            containerID: kwok://{{ $uid }}/{{ .name }}
            restartCount: 0
            ready: true
            {{ if eq (or .restartPolicy "") "Always" }}
            started: true
            state: {running: {startedAt: {{ $time }}}}
            {{ else }}
            started: false
            state:
              terminated:
                {exitCode: 0, reason: Completed, startedAt: {{ $time }}, finishedAt: {{ $time }}}
            {{ end }}
          {{ end }}
          containerStatuses:
          {{ range .spec.containers }}
          - name: {{ .name | Quote }}
            image: {{ .image | Quote }}
            imageID: ""
            containerID: kwok://{{ $uid }}/{{ .name }}
            restartCount: 0
            ready: true
            started: true
            state: {running: {startedAt: {{ $time }}}}
          {{ end }}
---
# The end that the annotations ask for; or a deletion, which a kubelet carries out in two steps: first
# the containers end and the status says so, then (pod-remove) the object goes. Containers that never
# ran have no times, and the code 137.
apiVersion: kwok.x-k8s.io/v1alpha1
kind: Stage
metadata: {name: pod-end}
spec:
  resourceRef: {apiGroup: v1, kind: Pod}
  selector:
    matchExpressions:
    - {key: .status.phase, operator: In, values: [Pending, Running]}
    - key: >-
        .metadata.deletionTimestamp != null
        or (.status.phase == "Running" and .metadata.annotations["kwok.mcs/finish-at"] != null)
      operator: In
      values: ["true"]
  delay:
    durationMilliseconds: 20
    durationFrom:
      jq:
        expression: >-
          .metadata as $pod
          | if $pod.deletionTimestamp == null then $pod.annotations["kwok.mcs/finish-at"]
          else
            ($pod.annotations["kwok.mcs/stop-after"] // empty) | rtrimstr("s") | tonumber
            | ([., $pod.deletionGracePeriodSeconds] | min) - $pod.deletionGracePeriodSeconds
            | . + ($pod.deletionTimestamp | fromdate) | todate
          end
  steps:
  - patch:
      subresource: status
      root: status
      template: |
        {{ $now := dateInZone "2006-01-02T15:04:05Z" now "UTC" }}
        {{ $started := or .status.startTime $now }}
        {{ $uid := .metadata.uid }}
        {{ $annotations := or .metadata.annotations dict }}
        {{ $code := or (index $annotations "kwok.mcs/exit-code") "0" | int }}
        {{ $reason := or (index $annotations "kwok.mcs/reason") "" }}
        {{ if .metadata.deletionTimestamp }}
        {{ $code = or (index $annotations "kwok.mcs/stop-code") "143" | int }}
        {{ $reason = "" }}
        {{ end }}
        {{ $first := (index .spec.containers 0).name }}
        {{ $main := or (index $annotations "kubectl.kubernetes.io/default-container") $first }}
        phase: {{ if and (eq $code 0) (ne .status.phase "Pending") }}Succeeded{{ else }}Failed{{ end }}
        startTime: {{ $started }}
        conditions:
        {{ $why := eq $code 0 | ternary "PodCompleted" "PodFailed" }}
        {{ range list "Ready" "ContainersReady" }}
        - {type: {{ . }}, status: "False", reason: {{ $why }}, lastTransitionTime: {{ $now }}}
        {{ end }}
        - {type: PodReadyToStartContainers, status: "False", lastTransitionTime: {{ $now }}}
        initContainerStatuses:
        {{ range .spec.initContainers }}
        - name: {{ .name | Quote }}
          image: {{ .image | Quote }}
          imageID: ""
          containerID: kwok://{{ $uid }}/{{ .name }}
          restartCount: 0
          ready: {{ ne (or .restartPolicy "") "Always" }}
          started: false
          {{ $ended := eq (or .restartPolicy "") "Always" | ternary $now $started }}
          state:
            terminated:
              {exitCode: 0, reason: Completed, startedAt: {{ $started }}, finishedAt: {{ $ended }}}
        {{ end }}
        containerStatuses:
        {{ $ran := ne .status.phase "Pending" }}
        {{ range .spec.containers }}
        {{ $its := eq .name $main | ternary $code 0 }}
        - name: {{ .name | Quote }}
          image: {{ .image | Quote }}
          imageID: ""
          containerID: kwok://{{ $uid }}/{{ .name }}
          restartCount: 0
          ready: false
          started: false
          state:
            terminated:
              {{ if not $ran }}
              {exitCode: 137, reason: ContainerStatusUnknown}
              {{ else }}
              exitCode: {{ $its }}
              startedAt: {{ $started }}
              finishedAt: {{ $now }}
              {{ $usual := eq $its 0 | ternary "Completed" "Error" }}
              {{ if eq .name $main }}
              reason: {{ or $reason $usual | Quote }}
              message: {{ or (index $annotations "kwok.mcs/message") "" | Quote }}
              {{ else }}
              reason: {{ $usual }}
              {{ end }}
              {{ end }}
        {{ end }}
---
# A kubelet does not wait for finalizers: the grace is over, and the object stays until they are gone.
# One without finalizers whose grace is over is there only because its deletion was cut off half-way (its
# client went away, or the API server died); a kubelet asks again.
apiVersion: kwok.x-k8s.io/v1alpha1
kind: Stage
metadata: {name: pod-remove}
spec:
  resourceRef: {apiGroup: v1, kind: Pod}
  selector:
    matchExpressions:
    - {key: .metadata.deletionTimestamp, operator: Exists}
    - {key: .status.phase, operator: In, values: [Succeeded, Failed]}
    - key: .metadata.deletionGracePeriodSeconds > 0 or .metadata.finalizers == null
      operator: In
      values: ["true"]
  steps:
  - delete: true
