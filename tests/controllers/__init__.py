"""Tests with third-party controllers, which `python -m tools.installation.parts NAME` builds."""
