"""What separates a container from the node: namespaces, root file system, privileges."""
