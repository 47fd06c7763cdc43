"""``mcs install`` and ``mcs uninstall``: what they do in clusters and with NATS."""
