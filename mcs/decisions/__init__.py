"""The logic of the scheduler. Start with `cycle`, and then read `placement.placement_cycle`.

Every function here works on projections and a policy, does no I/O, and returns events as values.
Scores are integers, and ties go to the first name in alphabetical order. The same state always
gives the same events, whatever the caches contain.
"""
