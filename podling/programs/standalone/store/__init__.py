"""`podling store`: its flags, its validated settings, and its process."""
