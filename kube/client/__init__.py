"""The Kubernetes API client, with its transports and kubeconfig support."""
