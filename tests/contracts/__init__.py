"""Contract tests, which run against both the real and the in-memory implementation of a port.

This folder is a package so that it can have package-scoped fixtures.
"""
