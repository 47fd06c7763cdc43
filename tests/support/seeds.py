"""The number of seeds that the end-to-end tests run in the simulator."""

# Every planted defect is caught by one of this many first seeds of its family.
SEEDS = 500
