"""The gateway: connections of this cluster to pods that run elsewhere."""
