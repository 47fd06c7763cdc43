"""The decisions that need no capacity: withdrawals, updates of delegates, and compaction."""
