"""The status of a federation, for `mcs status`, `mcs replay` and the web UI.

All numbers are computed in `model` and in `mcs.query.listings`. The other modules select and format
them: `one_screen` for `mcs status`, `status_table` for `mcs status -o wide`, `web_view` for the web
UI, and `live_scene` for `mcs replay --follow` and the demo.
"""
