"""The gateway, which forwards connections from a source's Services to their remote pods."""
