"""What the runs without faults have in common, and how another run differs from that."""
