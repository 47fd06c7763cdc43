"""The scheduler process, which folds the log, runs scheduling cycles and saves snapshots."""
