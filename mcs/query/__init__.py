"""The library that answers questions from the event log."""
