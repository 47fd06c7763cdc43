"""The stand-in pods through which a source reaches its remote pods."""
