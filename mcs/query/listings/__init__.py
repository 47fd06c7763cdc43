"""Lists of pods, claims, nodes and clusters, which `mcs get`, `mcs status` and the web UI share.

Each list is a pure function of the scheduler's state. The field names of the rows are JSON keys.
Amounts are millicores, bytes and counts, by resource name.
"""
