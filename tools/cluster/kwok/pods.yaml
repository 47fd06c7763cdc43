# The lifecycle of a pod on a node that KWOK manages. These optional pod annotations control it.
# They also work for delegates, because mcs copies third-party annotations.
#
#   kwok.mcs/start-after: "2s"      How long the pod stays Pending. The default is 20 ms.
#   kwok.mcs/run-for: "10s"         How long the pod runs. Without this and exit-code, it never ends.
#   kwok.mcs/exit-code: "3"         0 means Succeeded, and any other code means Failed. Without
#                                   run-for, the pod ends immediately.
#   kwok.mcs/reason: "OOMKilled"    The termination reason. The default is Completed or Error.
#   kwok.mcs/message: "disk full"   The termination message.
#   kwok.mcs/stop-after: "5s"       How long a deleted pod takes to stop, at most its grace period.
#                                   The default is 20 ms.
#   kwok.mcs/stop-code: "0"         The exit code of a deleted pod. The default is 143.
#
# run-for and start-after take Go durations ("1m30s", "250ms"), and stop-after takes whole seconds.
# The restartPolicy is ignored, so containers are never restarted.
# The exit code, reason and message apply to the container that the annotation
# kubectl.kubernetes.io/default-container names, or else to the first. The others exit with 0.
#
# The first stage writes kwok.mcs/finish-at when the pod starts, so that neither a later update of
# the pod nor a restart of KWOK moves its end. A test may set it on a running pod to end the pod at
# that time.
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
# This stage terminates a pod when it reaches kwok.mcs/finish-at or is deleted. Like a kubelet, KWOK
# handles a deletion in two steps. This stage reports the terminated containers, and pod-remove then
# removes the object. Containers that never ran have no timestamps and the exit code 137.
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
# Like a kubelet, this stage deletes a terminated pod with a grace period of zero, without waiting
# for finalizers. The object then remains until its finalizers are removed. If a pod has neither a
# grace period nor finalizers, its deletion was interrupted, because the client disconnected or the
# API server crashed. A kubelet repeats the deletion in that case, and so does this stage.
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
