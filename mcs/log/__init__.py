"""Reading the log: stream consumers, loss detection, the common order of both streams, and the
projections that several services share.
"""
