"""Old event logs and distant clusters, for tests and benchmarks."""
