"""Real Kubernetes clusters for tests: control planes, kubelets and add-ons."""
