"""Support for the admission webhooks: their certificate, registration and some of their checks."""
