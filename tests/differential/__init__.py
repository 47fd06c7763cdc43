"""A differential test, which runs generated workloads with and without the `elect` annotation."""
