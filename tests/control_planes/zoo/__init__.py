"""Tests that mcs does not disturb other workloads. A package, so its fixtures end with it."""
