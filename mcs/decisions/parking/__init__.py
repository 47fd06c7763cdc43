"""Remembers unschedulable pods, so that a cycle retries them only after a relevant change.

This corresponds to the pool of unschedulable pods in kube-scheduler. Here it is only a cache: a
scheduler that has just restored a snapshot tries every pod, and reaches the same decisions.

A refused class is *parked*, and cycles skip it. A change that could help the class *wakes* it, so
that the class is evaluated again.

    refusal     describes a class that was refused, and the changes that can make it fit
    room_table  finds the refused classes that fit on the nodes that have changed
    lot         holds the refusals from one cycle to the next
    changes     finds out what has changed since the last cycle
    wakeups     queues the classes that those changes could help
"""
