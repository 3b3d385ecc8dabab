"""What works without real pods: on a Mac, and on Linux with its own features taken away."""
