"""The Kubernetes API client, with its transports and kubeconfig support."""

from podling.compat import old_names

old_names.restore(__name__)
