"""`podling kubelet`: its flags, its configuration, its process, and shutdown detection."""
