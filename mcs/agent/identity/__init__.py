"""Lending of ServiceAccount tokens from a source to its delegates in a target."""
