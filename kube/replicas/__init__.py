"""How the cluster's own processes find an API server that works, and follow it."""
