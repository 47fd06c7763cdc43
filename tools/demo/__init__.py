"""Demos that use real control planes."""
