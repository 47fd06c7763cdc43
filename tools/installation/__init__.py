"""Installation and caching of the programs that tests need."""
