"""Applies the constraints to the capacity of the clusters, for every path of the scheduler."""
