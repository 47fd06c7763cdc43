"""Virtual nodes: one Node in a source cluster for each target, as virtual-kubelet's."""
