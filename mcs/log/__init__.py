"""Reading the log: consumers, loss detection, stream merging and shared projections."""
