"""Process-level adapters: the clock, signals, logging, forking, metrics and encryption."""
