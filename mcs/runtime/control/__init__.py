"""Control requests from the scheduler to agents, with the code for both ends."""
