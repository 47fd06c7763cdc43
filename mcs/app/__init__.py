"""The composition root, which builds adapters from settings and connects them to the roles.

There is one module for each process that mcs runs (`scheduler`, `agent`, `cert_controller`), and
`process` has what they share. `log_source` opens the log and `history` connects the queries to it.
`export`, `traces` and `operator_commands` do the work of commands that also write somewhere.
"""
