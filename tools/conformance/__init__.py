"""A runner for Kubernetes' own end-to-end tests with remote pods. See `make conformance`."""
