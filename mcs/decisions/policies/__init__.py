"""Scoring policies, which choose among the clusters that pass the filters for a pod.

    candidates     the input of a policy, and the interface that it implements
    utilization    the utilization of a cluster, in thousandths
    preferring     combines a policy with a pod's preferred node affinity
    sums           expresses policies in a form that the C kernel can evaluate
    registry       all policies by name, and the parser of `--score`

Each of the other modules implements one policy.

A policy gives each cluster an integer score. The highest score wins, and ties go to the first name.
A cluster's score must depend on that cluster alone, so that a change in one cluster requires
rescoring only that one. A test checks this for every policy.
"""
