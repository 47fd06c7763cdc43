"""Queries that are limited to one namespace, for users who have only a kubeconfig.

The command's `client` sends a query through the API server to the agent, which forwards it through
NATS to the `server`. The server computes the `answers` in a child process.
"""
