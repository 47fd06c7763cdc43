"""The implementation of `mcs install`, `mcs uninstall` and `mcs check`."""
