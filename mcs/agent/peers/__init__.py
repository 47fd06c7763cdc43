"""Requests between agents, with one module for the client and server of each type of request."""
