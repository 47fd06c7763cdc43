"""An in-memory Kubernetes API server with storage, validation, admission and watches."""

from typing import Any

Json = dict[str, Any]
"""A Kubernetes object in the form in which the API server stores it."""
