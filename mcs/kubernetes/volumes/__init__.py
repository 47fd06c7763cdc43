"""Parsing and building of claims, placeholders and guest claims."""
