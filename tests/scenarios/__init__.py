"""Golden files: inputs to a small federation, and every event and API call that follows.

A file `<name>.txt` has blocks: comments (`#`), inputs, a line `----`, and the output until
nothing happened for three seconds:

     0s  obs c1.proxy         an observation, as stored under mcs.obs.c1.proxy
         dec c2.c1            a decision, as stored under mcs.dec.c2.c1
         api c1               a write of mcs to c1's API server, with its error if it failed
         ask c1               a request to c1's agent over core NATS
         !   agent c1         what happened to a process

The time is in seconds since the block began, where it changed. Heartbeats, ticks, marks, Leases and
the capacity of virtual nodes are left out, as are the actions of users, kubelets and
kube-schedulers: only what mcs observes of them appears.

The services run unchanged over the in-memory adapters, on virtual time, so each run of a file gives
the same text. `interpreter.py` has the sentences that are allowed as inputs.

    pytest tests/scenarios              compares
    pytest tests/scenarios --rewrite    writes the current output; review it with git diff

Commit a changed scenario only if you understand every changed line.
"""
