"""The path of a log export that an earlier version of mcs wrote."""

from pathlib import Path

OLDER_EXPORT = Path(__file__).parents[1] / "histories" / "exports" / "459e564" / "gpu"
