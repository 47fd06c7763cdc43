"""Multi-cluster scheduler for Kubernetes. Its only state is an event log in NATS JetStream.

Each package imports only the packages in the rows above it:

    names quantities errors      types that all layers share                            pure
    accelerators durations       accelerator names | the parser of durations            pure
    stand_in                     the program of stand-in pods, which imports nothing of mcs
    events                       events of the log, their encoding and subjects         pure
    kubernetes                   parsing and building of Kubernetes objects             pure
    networking                   aliases, DNS zones, stand-ins and NetworkPolicies      pure
    admission                    the webhook's reviews, and the admission policies      pure
    projections                  the state, folded from events                          pure
    decisions                    the decisions of the scheduler                         pure
    lifecycle                    the agents' next step for a proxy or a delegate        pure
    ports settings               protocols for external systems | process settings
    deployment                   manifests and NATS configuration for running mcs
    text                         formatting of amounts, tables and events
    adapters runtime             NATS, Kubernetes, files, HTTP | informers, work queues
    log                          ordered reading of the log, and snapshots
    tunnel                       encrypted connections between clusters through NATS
    scheduler agent relay        the scheduler | the agent | the relay
    planning                     forecasts and simulations
    query                        answers from the log: get, status, why, usage, verify
    testing                      an in-memory API server, event log and kubelet
    demo                         `mcs demo`
    app                          connects the roles to adapters
    history install ui           the Python API | `mcs install`, `mcs check` | the web UI
    commands cli                 the command line
"""

__version__ = "0.1.0"

IMAGE = f"mcs:{__version__}"
"""The default container image for this version.

The release process publishes the image only if this name includes a registry.
"""
