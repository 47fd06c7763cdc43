"""Health checks for `mcs check`, and preflight checks for `mcs install`.

A check is a pure function of *facts*: the data that `mcs.install.checks.collectors` has read from
NATS, the log and the API servers.
"""
