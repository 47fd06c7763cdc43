"""The agent, which connects one cluster to the federation.

The replicas of an agent elect a leader. The leader joins the federation and runs the controllers.
"""
