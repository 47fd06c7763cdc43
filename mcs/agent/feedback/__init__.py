"""Feedback, which binds proxies, mirrors the status of their delegates, and releases them."""
