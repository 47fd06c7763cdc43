"""`mcs what-if`: simulates a recorded workload with another policy or other clusters."""
