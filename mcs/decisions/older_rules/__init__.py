"""The logic of earlier schedulers, which is needed only to recompute the cycles of their logs."""
