"""Chaos tests. This is a package so that its fixtures end after its last test."""
