"""Runs the demos that use real control planes."""
