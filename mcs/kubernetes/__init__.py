"""Pure functions that parse Kubernetes objects and build manifests and patches.

Only the few fields that mcs needs are parsed. Nothing in this package performs I/O.
"""
