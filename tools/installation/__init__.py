"""Installs the programs that tests need, and caches them."""
