"""NATS, Prometheus and other servers that run outside of a cluster."""
