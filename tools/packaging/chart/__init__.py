"""Writes the Helm chart in `deploy/helm/mcs` from the code behind `mcs manifests`.

`make chart` runs it. Templates come from the printed objects, values from the commands' options.
"""
