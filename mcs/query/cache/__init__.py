"""An in-memory index of the log, which gives the web UI fast access to past states."""
