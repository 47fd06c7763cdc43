"""The executor: creates and deletes delegate pods in a target cluster, as the log decides."""
