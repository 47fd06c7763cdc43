"""Combines constraints and free capacity to determine where a pod can run."""
