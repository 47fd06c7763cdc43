"""The observer: publishes a cluster's nodes, pods, proxies and delegates as observations."""
