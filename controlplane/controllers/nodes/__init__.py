"""Controllers of nodes: pod CIDRs, health, taints and eviction, cloud instances and autoscaling."""
