"""The steps by which an agent brings proxies and delegates in line with the event log."""
