"""The rules for alias Services, stand-in pods, open Services and NetworkPolicies."""
