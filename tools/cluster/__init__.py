"""Runs real Kubernetes clusters: control planes, kubelets and add-ons."""
