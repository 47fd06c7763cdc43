"""The controller that lets pods wait in their source cluster, and holds them for other clusters."""
