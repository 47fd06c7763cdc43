"""Builds the WebSocket frames that a server sends during port forwarding."""


def sent(message, kind=0x82):
    """Return an unmasked frame, as a server sends it."""
    size = len(message)
    if size < 126:
        return bytes([kind, size]) + message
    if size < 1 << 16:
        return bytes([kind, 126]) + size.to_bytes(2) + message
    return bytes([kind, 127]) + size.to_bytes(8) + message
