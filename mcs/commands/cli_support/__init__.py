"""The options, completion, progress displays and output that several commands share."""
