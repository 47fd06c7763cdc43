"""The library that answers questions from the event log.

`history.History` is the entry point. It delegates to the other modules, which get their states from
`reader.StateReader`. Modules whose names end in `_table` or `_view` only format results.
"""
