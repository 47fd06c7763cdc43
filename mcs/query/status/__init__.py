"""The status of a federation, for `mcs status`, `mcs replay` and the web UI."""
