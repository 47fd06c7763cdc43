"""The executor, which creates, updates and deletes delegates as the scheduler decides."""
