"""`podling apiserver`: its flags, its validated settings, and its process."""
