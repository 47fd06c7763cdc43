"""Explanations of scheduling decisions, for `mcs why`."""
