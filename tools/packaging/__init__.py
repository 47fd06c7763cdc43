"""Builds the files of a release: the Helm chart, the Krew plugin and the checksums."""
