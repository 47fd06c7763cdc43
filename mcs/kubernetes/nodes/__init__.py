"""Virtual nodes, the kubelet API that they serve, and the node pools of a cluster."""
