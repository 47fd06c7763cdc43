"""Requests between agents. Each module implements the client and the server of one topic."""
