"""Name Services, which resolve a source's Services for the pods without the relay's DNS server.

Such a pod has started before an upgrade or before its source opened a Service, or it cannot reach
that server (see `dns_access`). A namespace without such pods has no name Services.
"""
