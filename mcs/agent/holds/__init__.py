"""The enforcement of holds, which keep a source from binding a pod that has no gate."""
