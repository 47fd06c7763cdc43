"""Runs NATS, Prometheus and other servers outside of a cluster."""
