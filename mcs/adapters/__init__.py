"""Adapters that implement the protocols of `mcs.ports`, in one folder for each external system.

Only this package imports `nats`, `aiohttp`, `kubernetes_asyncio` and `python_socks`. It translates
the errors of these libraries into the exceptions of `mcs.errors`.
"""
