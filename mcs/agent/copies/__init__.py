"""Copying of ConfigMaps, Secrets and Services to the cluster where a pod runs.

The target requests the objects that its delegates use (`copy_controller`), and the source responds
(`originals`). The requests are encrypted (`mcs.agent.sealed.requests`). The content of an object
never appears in the event log, in a log line or in an error (invariant I10).

A Service is copied in the same way to each target that runs pods it selects (`shared_services`).
"""
