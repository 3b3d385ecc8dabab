"""The controls for tests: faults, the clock, snapshots, forks, the wait for quiet, and traces."""
