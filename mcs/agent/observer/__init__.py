"""The observer, which publishes a cluster's nodes, pods, proxies and delegates to the log."""
