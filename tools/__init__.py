"""Starts the real programs that tests, benchmarks and demos use, as child processes.

`requirements` installs the tools that tests declare, and `parts` provides the Go programs among
them. `controlplane`, `nats` and `federation` start the programs. Nothing in `mcs/` imports this
package.
"""
