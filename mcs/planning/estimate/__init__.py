"""`mcs estimate`: comparison of a federation with separate clusters for a given workload."""
