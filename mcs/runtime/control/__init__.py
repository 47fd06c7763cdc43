"""Control requests from the scheduler to agents, with the sending and the receiving side."""
