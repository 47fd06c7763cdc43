"""Controllers wait less."""

from tests.support.quick import quick

__all__ = ["quick"]
