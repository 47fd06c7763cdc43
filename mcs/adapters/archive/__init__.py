"""Reading and writing of exported logs: folders of compressed JSON Lines files with a manifest."""
