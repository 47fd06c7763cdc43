"""Determines which waiting pods a cycle tries, and in which order."""
