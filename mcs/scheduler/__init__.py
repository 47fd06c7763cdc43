"""The scheduler: folds the log, decides cycle after cycle, and saves snapshots."""
