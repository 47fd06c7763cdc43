"""Encrypted requests and streams between agents, on top of NATS request-reply."""
