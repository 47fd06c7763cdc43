"""Queries that are limited to one namespace, for users who have only a kubeconfig.

Such a query is called scoped. The module `client` sends the query through the API server to the
agent, which forwards it through NATS to the query server (`server`). The query server computes the
answer in a child process (`answers`).
"""
