"""Reserves nodes for pods that have waited too long, so that smaller pods cannot starve them.

    planner         decides which pods reserve nodes, and when a reservation moves or stalls
    moves           decides whether a move to other nodes restarts the timeout
    demand          describes the pods that need nodes, and which clusters are large enough
    node_search     finds the nodes that are closest to having room for a pod or gang
    assignment      ranks the nodes of one cluster for that search
    node_plan       measures how far a set of nodes is from having room
    known_start     computes when the deadlines of running pods will have made enough room
    backfill        estimates that time for running pods without deadlines
    overtaking      detects the pods that need no reservation
    releases        ends the reservations of pods that no longer wait

`evaluation.reserved` applies the reservations to the other pods.
"""
