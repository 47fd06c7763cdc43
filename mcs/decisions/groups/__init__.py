"""Places the members of gangs and inferred groups together."""
