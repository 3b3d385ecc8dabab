"""Talking to an API server: transports, kubeconfigs, the client."""

from podling.compat import old_names

old_names.restore(__name__)
