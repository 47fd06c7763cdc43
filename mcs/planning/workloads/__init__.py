"""The pods that the objects in a manifest would create, according to each object's controller.

`discovery.find_workloads` is the entry point. `rules` explains how to add a kind.
"""
