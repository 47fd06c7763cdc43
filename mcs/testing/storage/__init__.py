"""The parts of Kubernetes that provision, bind, expand and delete volumes, for `MemoryCluster`."""
