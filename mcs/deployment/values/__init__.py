"""The values that the Helm chart and `mcs install` share."""
