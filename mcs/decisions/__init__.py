"""The logic of the scheduler. Start with `cycle`, and then read `placement.placement_cycle`.

Every function here works on projections and a policy, does no I/O, and returns events as values.
Scores are integers, and ties go to the first name in alphabetical order. The same state always
gives the same events, whatever the caches contain.

In this package, a *class* is an equivalence class of waiting pods, and is usually named `pods`. A
*variant* is a copy of a class with other requests, node constraints or allowed clusters. A pod is
*refused* if the scheduler has tried to place it and has found no cluster. A *refusal* is the
record of that attempt, and a *deferral* is the decision that records why the pod waits.

A pod's *turn* is the moment when a cycle reaches the pod in the queue. A node's *row* is its index
in the capacity arrays. A *stage* is one of the variants that a cycle tries in order (see
`Constraint.list_stages`), and is unrelated to the stages of a workflow.

A pod's *rank* is its position in the queue. A node is *eligible* for a pod if it passes the pod's
node filters, and *suitable* if the pod would also fit on the empty node. A *real* node already
exists, unlike a prospective node. A cycle is *full* when its decisions reach the size limit.

A *schema* is a version of the event log's format. The rules of older schemas remain in the code,
because `mcs verify` must reproduce the decisions in older logs.
"""
