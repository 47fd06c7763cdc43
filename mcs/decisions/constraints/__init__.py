"""The rules that limit where a pod may run, with one rule in each module."""
