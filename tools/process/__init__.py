"""Child processes, and the ports and file locks that they use."""
