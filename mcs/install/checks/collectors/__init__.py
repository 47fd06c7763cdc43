"""Collects the data that `mcs check` examines, from API servers and from the event log."""
