"""`mcs ask`: dry run that shows whether new pods would start now, and in which cluster."""
