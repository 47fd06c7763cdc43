"""Informers, as client-go's: list and watch a cluster's objects once for all controllers."""
