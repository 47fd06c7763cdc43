"""Places waiting pods, records why the others wait, and moves pods that cannot start."""
