"""Dynamic resource allocation: devices and their claims (API group resource.k8s.io)."""
