"""The status, conditions and Events that a proxy mirrors from its delegate."""
