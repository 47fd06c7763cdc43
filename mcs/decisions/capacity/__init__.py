"""Filters and scores clusters and nodes for pods, using numpy columns for speed.

    node_chooser    applies the scoring policy to the real or the prospective nodes
    scores          scores clusters, and recomputes only what has changed
    preferences     weighs clusters and nodes by a pod's preferred node affinity
    shapes          tracks how many pods of one shape fit on each node and in each cluster
    kernel          counts those pods, in C (`kernel.c`) or in numpy
    node_filter     evaluates the node filters once for each kind of node
    preemptible     holds the capacity that preemption could free on each node
    placed_pods     indexes the elected pods by node and by source
    drained         computes the capacity that nodes would have once they were drained
    node_columns    holds the free capacity of each node

A *shape* is the requests and constraints of a pod. Its *replicas* are the number of such pods that
still fit. All pods of an equivalence class have the same shape.
"""
