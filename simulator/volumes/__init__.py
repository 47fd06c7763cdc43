"""The users of claims, and the checks of their data (I17)."""
