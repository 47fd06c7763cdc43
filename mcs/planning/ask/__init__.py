"""`mcs ask`: checks whether new pods would start now, and in which cluster."""
