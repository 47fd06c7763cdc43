"""The relay, which carries TCP connections between the pods of different clusters."""
