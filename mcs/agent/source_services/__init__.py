"""The names and addresses by which delegates reach the Services of their source."""
