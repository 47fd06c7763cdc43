"""Simulator runs with the seeds that once found a defect, and with many others."""
