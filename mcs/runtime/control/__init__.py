"""Requests between agents and central processes that bypass the log, with senders and handlers."""
