"""The life cycle of a single pod, for `mcs history` and `mcs trace`."""
