"""Formatting that several commands share: amounts, styled text, tables and event descriptions."""
