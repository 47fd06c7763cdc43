"""Tools that build the release files: the Helm chart, the Krew plugin and the checksums."""
