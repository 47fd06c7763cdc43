"""Building blocks of control loops: informers, work queues, retries and Kubernetes Events."""
