"""Services and their endpoints, Ingresses, network policies, address ranges."""
