"""The journal that makes `make test-soak` resumable.

entries     the journal file, and which of its results apply to the current code
plugin      the pytest plugin that records results, and leaves out the tests that have passed
summary     the report on the whole soak tier
"""
