"""mcs beside the controllers of others, built by ``python -m tools.installation.parts NAME``."""
