"""The commands of `mcs`, one module for each, named after the command.

A command parses its options, calls the code that does the work, and prints the result. It imports
heavy modules inside its function, so that `--help` and completion are fast.
"""
