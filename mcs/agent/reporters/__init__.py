"""Controllers that report heartbeats, Kubernetes Events of delegates, and Karpenter NodePools."""
