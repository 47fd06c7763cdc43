"""Controllers that publish observations in addition to those of the observer."""
