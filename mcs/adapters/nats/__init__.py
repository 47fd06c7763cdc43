"""Adapters for NATS JetStream: the event log, request-reply, snapshots and credentials."""
