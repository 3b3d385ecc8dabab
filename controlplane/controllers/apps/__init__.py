"""Long-running workloads: ReplicaSet, Deployment, StatefulSet, DaemonSet; budgets."""
