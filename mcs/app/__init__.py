"""The composition root, which builds adapters from settings and starts the mcs processes.

Each process that mcs runs has a module (`scheduler`, `agent`, `cert_controller`), and `process`
contains their shared code. `log_source` opens the log, and `history` connects the queries to it.
`export`, `traces` and `operator_commands` implement the commands that write to a folder, a
collector or the log.
"""
