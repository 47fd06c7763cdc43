"""Filters and scores clusters and nodes for pods, using numpy columns for speed.

    evaluator       chooses the cluster and node for a pod, and explains why a pod does not fit
    scores          scores clusters, and recomputes only what has changed
    shapes          tracks how many pods of one shape fit on each node and in each cluster
    kernel          counts those pods, in C (`kernel.c`) or in numpy
    node_filter     evaluates the node filters once for each kind of node
    reserved        subtracts the capacity that waiting pods have reserved
    drained         computes the capacity that nodes would have once they were drained
    node_columns    holds the free capacity of each node

A *shape* is the requests and constraints of a pod. Its *replicas* are the number of such pods that
still fit. All pods of an equivalence class have the same shape.
"""
