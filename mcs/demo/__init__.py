"""`mcs demo`: runs the real scheduler and agents on two in-memory clusters and a nats-server.

This package only creates nodes and pods and displays what happens. No part of mcs is mocked.
"""
