"""``mcs estimate``: what a federation would do for a workload, from a model or from a trace; and
``mcs what-if``: what it would have done for that of the log. SHELL.

Pods arrive, wait, run and end on counted time, and the scheduler's own code places them. The
result is compared with separate clusters: waiting times, utilization, nodes needed.

    workload                   clusters, nodes and the pods that arrive
    synthetic  alibaba_trace   where a workload comes from: a model, or files
    playback   federation      run it through the scheduler's core; no services, no adapters
    growth                     clusters that buy machines and remove them
    measures   compaction      waits, utilization and fragmentation; how few nodes are enough
    forecast   forecast_review when waiting pods will be placed, and how often that held
    past_runs                  how long pods of the log ran
    recorder   recording       what a log recorded
    rerun                      that, decided again
    outcome    comparison_view what became of its pods, side by side
    comparison tables          federation against separate clusters, and its output
"""
