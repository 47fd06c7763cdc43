"""What agents ask each other: one file for each topic, with both ends in it."""
