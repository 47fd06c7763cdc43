"""Places, defers and moves pods. These modules connect the other parts of the pipeline."""
