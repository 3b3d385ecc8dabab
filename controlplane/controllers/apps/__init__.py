"""Controllers of ReplicaSets, Deployments, StatefulSets, DaemonSets and PodDisruptionBudgets."""
