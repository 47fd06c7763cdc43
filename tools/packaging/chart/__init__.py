"""The generator of the Helm chart in `deploy/helm/mcs`, which `make chart` runs.

The templates are derived from the objects that `mcs manifests` prints, and the values from the
command-line options.
"""
