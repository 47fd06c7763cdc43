"""The agent: one process in each cluster. It elects a leader, joins the federation and runs the
controllers.
"""
