"""The logic of the admission webhooks, and the admission policies that protect mcs."""
