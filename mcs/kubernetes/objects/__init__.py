"""Objects that pods refer to or write, such as ConfigMaps, Secrets, Services and devices."""
