"""Nodes: pod networks, health, taints and eviction, instances of a cloud provider."""
