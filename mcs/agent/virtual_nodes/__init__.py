"""Virtual nodes, which represent each target as a Node in the source, as virtual-kubelet does."""
