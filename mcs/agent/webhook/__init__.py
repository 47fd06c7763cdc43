"""The mutating admission webhook's certificate and registration, and the admission policies."""
