"""Kubernetes manifests and NATS configuration for running mcs itself."""
