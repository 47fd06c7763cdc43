"""The logic of the scheduler. Start with `cycle`, and then read `placement.placement_cycle`.

Every function here works on projections and a policy, does no I/O, and returns events as values.
Scores are integers, and ties go to the first name in alphabetical order. The same state always
gives the same events, whatever the caches contain.

In this package, a *class* is an equivalence class of waiting pods, and is usually named `pods`. A
*variant* is a copy of a class with other requests, node constraints or allowed clusters. A pod is
*refused* if the scheduler has tried to place it and has found no cluster.
"""
