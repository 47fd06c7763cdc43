"""The feedback controller, which binds proxies, copies delegate status, and removes finalizers."""
