"""Deterministic simulation testing of mcs, with faults that are generated from a seed.

The schedulers and agents run unchanged, while time, NATS and Kubernetes are simulated. The main
modules are:

    __main__               runs seeds, shrinks failing plans and prints traces
    plan, plan_generator   the clusters, workload and faults that a seed stands for
    runner                 runs a plan: the fault phase, recovery, and the final checks
    world                  the clusters, NATS and the mcs processes, in virtual time
    users                  carries out the workload of a plan
    fault_injector         injects the faults of a plan
    process_log            base class of a process's connection to NATS
    faulty_log             a faulty connection to the in-memory event log
    adapter_log            a faulty connection through the real NATS adapter
    faulty_cluster         a faulty connection to an API server
    nats                   an in-memory NATS server for the real NATS adapter
    checkers               independent checks of the invariants I1 to I11 and I13 to I15
    hidden_rules           a cluster with rules that mcs does not know
    guarantee              predicts the outcome of pods in such clusters, and checks I12
    volumes                creates and mounts claims, and checks I17

The `mcs` package never imports the simulator, and the wheel does not contain it.
"""
