"""The status of a federation, for `mcs status`, `mcs replay` and the web UI.

All numbers are computed in `model`, and in `nodes` for single nodes. The other modules select and
format them: `status_table` for `mcs status`, `web_view` for the web UI, and `live_scene` for
`mcs replay --follow` and the demo.
"""
