"""Helpers that run real programs for tests, benchmarks and demos. `mcs/` never imports them.

federation      runs mcs with NATS and several control planes
polling         waits for a condition
installation/   installs the programs that tests declare (`go/` pins their versions)
cluster/        control planes, kubelets and add-ons
servers/        NATS, Prometheus and other servers
third_party/    Argo, Kueue and other controllers
process/        child processes, ports and file locks
packaging/      the Helm chart, the Krew plugin and release files
demo/           demos on real control planes
"""
