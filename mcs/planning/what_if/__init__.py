"""`mcs what-if`: simulation of a recorded workload with another policy or other clusters."""
