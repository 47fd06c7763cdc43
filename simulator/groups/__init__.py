"""Workloads whose pods form a group, their disruptions, and the checks of invariant I16."""
