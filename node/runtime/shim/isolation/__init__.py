"""Isolates a container from the node: namespaces, root file system and privileges."""
