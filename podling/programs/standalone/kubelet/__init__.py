"""`podling kubelet`: from its flags to a running kubelet, and how it learns of a shutdown."""
