"""`mcs estimate`: compares a federation with separate clusters for a given workload."""
