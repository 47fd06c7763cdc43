"""What can be wrong with an installation, for `mcs check` and before an installation.

Checks are pure functions of what the collectors (``mcs.install.checks.collectors``) have read.
"""
