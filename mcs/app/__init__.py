"""The composition root, which builds adapters from settings and runs the processes of mcs.

`scheduler`, `agent` and `cert_controller` each run one kind of process. `webhook` builds the
agent's admission webhooks, `process` has the setup that all processes share, and `log_source` opens
the event log for processes and commands. Commands import these modules only when they run.
"""
