"""The parts of `beside_kubernetes.py`: one client, the servers, the objects and the workloads."""
