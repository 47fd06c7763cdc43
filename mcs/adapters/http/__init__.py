"""HTTP servers for admission webhooks, virtual nodes, the gateway, health probes and metrics."""
