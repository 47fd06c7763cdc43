"""Requests that the scheduler sends to agents outside the log, with senders and handlers."""
