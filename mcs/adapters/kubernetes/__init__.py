"""Client for a Kubernetes API server, which decodes only the fields that mcs reads.

Modules:
    cluster: The `Cluster` port, with paths, pagination, patches and watches.
    transport: HTTP requests, with timeouts and recovery from rejected credentials and dead
        connections.
    configuration: The kubernetes_asyncio client, set up from a kubeconfig or a service account.
    kubeconfig, kubeconfig_files: Parsing and merging of kubeconfig files.
    login: Authentication and token renewal, using `exec_plugin` and `oidc`.
    proxies: Support for `proxy-url` and `HTTPS_PROXY`.
    tcp_keepalive: Socket options that detect dead connections.
    exchange, port_forward: Long-lived connections for logs, exec and port forwarding.
    decoding, watch: Decoding of responses into structs, and of watch streams into events.
    errors: Translation of HTTP and connection errors into the exceptions of mcs.
    deferred_imports: Deferred loading of the library's classes that mcs does not use.
"""

from mcs.adapters.kubernetes.deferred_imports import defer_generated_classes

defer_generated_classes()
