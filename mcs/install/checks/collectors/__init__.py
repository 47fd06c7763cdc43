"""Read what the checks of ``mcs.install.checks`` need, from API servers and from the log."""
