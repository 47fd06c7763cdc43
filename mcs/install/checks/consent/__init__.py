"""`mcs check -n NAMESPACE`: what sources and targets grant each other for one namespace."""
