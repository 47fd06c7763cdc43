"""The logic that decides what the scheduler and the agents do next.

Every function here works on projections and a policy, does no I/O, and returns events or steps as
values. Scores are integers, and ties go to the first name in alphabetical order. The same state
always gives the same events, and the state after those events gives no further ones.
"""
