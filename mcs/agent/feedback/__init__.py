"""Feedback: binds proxies, shows them their delegates' status, records Events, releases them."""
