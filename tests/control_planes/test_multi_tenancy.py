"""Follows the manual's page on multi-tenancy on two real control planes."""

import pytest

from tests.control_planes.pods import DOMAIN
from tests.docs.federation_shell import FederationShell
from tests.docs.pages import read_page
from tests.docs.walkthrough import follow
from tools.federation import Federation

PAGE = "administration/multi-tenancy.md"
DENIED = "only the group team-a may run pods in this cluster"
JOB = f"""\
apiVersion: batch/v1
kind: Job
metadata: {{name: job}}
spec:
  template:
    metadata:
      annotations: {{{DOMAIN}/elect: "", {DOMAIN}/clustername: prod-b}}
    spec:
      restartPolicy: Never
      containers: [{{name: main, image: busybox}}]
"""
# The page ends by revoking access for `ml`. These commands check that only another team has access.
TEAM_CHECKS = r"""
<!-- file: test-pod.yaml -->
```yaml
apiVersion: v1
kind: Pod
metadata:
  name: test
  annotations:
    multicluster.admiralty.io/elect: ""
    multicluster.admiralty.io/clustername: prod-b
spec:
  containers:
    - name: main
      image: busybox
      command: [sleep, "3600"]
```

<!-- file: only-team-a.yaml -->
```yaml
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: only-team-a
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - apiGroups: [""]
        apiVersions: [v1]
        operations: [CREATE]
        resources: [pods]
    # Select the pods that mcs creates for other clusters.
    objectSelector:
      matchExpressions:
        - {key: multicluster.admiralty.io/proxy-uid, operator: Exists}
        - {key: multicluster.admiralty.io/source, operator: NotIn, values: [prod-b]}
  validations:
    - expression: >-
        'team-a' in object.metadata.?annotations[?'multicluster.admiralty.io/creator-groups']
        .orValue('').split('\n')
      message: only the group team-a may run pods in this cluster
      reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: only-team-a
spec:
  policyName: only-team-a
  validationActions: [Deny]
  matchResources:
    namespaceSelector:
      matchExpressions:
        # `mcs install` runs its test pods in the namespace mcs-test.
        - {key: kubernetes.io/metadata.name, operator: NotIn, values: [team-a, mcs-test]}
```

```console
$ kubectl --context prod-a create namespace team-a
$ kubectl --context prod-a label namespace team-a multicluster-scheduler=enabled
$ kubectl --context prod-a -n team-a create rolebinding team-a --clusterrole edit --group team-a
$ kubectl --context prod-b create namespace team-a
$ kubectl --context prod-b label namespace team-a multicluster-scheduler=enabled
$ kubectl --context prod-b label namespace team-a from.multicluster-scheduler/prod-a=enabled
$ kubectl --context prod-a -n team-a create -f test-pod.yaml
$ kubectl --context prod-a -n ml create -f test-pod.yaml
$ kubectl --context prod-a -n team-a wait pod/test --for condition=Ready --timeout 2m
$ ! kubectl --context prod-a label namespace ml a=b --as user --as-group team-a
```

<!-- until it says: from.multicluster-scheduler/prod-a=enabled -->
```console
$ kubectl --context prod-a -n ml get pod test --output json
```

```console
$ kubectl --context prod-a -n team-a delete pod test
$ kubectl --context prod-a -n ml delete pod test
$ kubectl --context prod-b apply -f only-team-a.yaml
$ kubectl --context prod-b label namespace ml from.multicluster-scheduler/prod-a=enabled
```
"""
# The page says that an admission policy can test the creator of a pod. These commands check that.
POLICY_CHECKS = f"""\
<!-- file: job.yaml -->
```yaml
{JOB}```

```console
$ kubectl --context prod-a -n ml create rolebinding team-b --clusterrole edit --group team-b
$ kubectl --context prod-a -n ml create -f test-pod.yaml --as user --as-group team-a
$ kubectl --context prod-a -n ml wait pod/test --for condition=Ready --timeout 2m
$ kubectl --context prod-a -n ml delete pod test
$ kubectl --context prod-a -n ml create -f test-pod.yaml --as user --as-group team-b
```

<!-- until it says: {DENIED} -->
```console
$ kubectl --context prod-a -n ml get pod test --output json
```

```console
$ kubectl --context prod-a -n ml create -f job.yaml --as user --as-group team-a
$ kubectl --context prod-a -n team-a create -f job.yaml --as user --as-group team-a
```

<!-- until it says: {DENIED} -->
```console
$ kubectl --context prod-a -n ml get pods --selector job-name=job --output json
```

<!-- until it says: creator": "system:kube-controller-manager -->
```console
$ kubectl --context prod-b -n team-a get pods --output json
```
"""


@pytest.mark.kubernetes
@pytest.mark.soak
async def test_the_multi_tenancy_page_admits_only_the_pods_that_it_says(tmp_path):
    async with Federation("prod-a", "prod-b", environment={"MCS_RELAY": "true"}) as federation:
        for plane in federation.planes.values():
            await plane.add_nodes(1)
        target = federation.planes["prod-b"]
        await target.kubectl("create", "priorityclass", "production", "--value=1000")
        shell = FederationShell(federation, tmp_path)

        await follow(shell, read_page(PAGE))
        await follow(shell, TEAM_CHECKS)
        await follow(shell, POLICY_CHECKS)
        await follow(shell, read_page("reference/permissions.md"))
