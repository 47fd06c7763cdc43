"""The web UI: its HTTP server, its backend and its static files."""
