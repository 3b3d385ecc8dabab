"""Podling's addition to the `/proxy` subresource of pods."""

from typing import Final

HOST: Final = "podling-proxy-host"
"""The header with the `Host` that the pod is to get, as it would through an Ingress.

The response then keeps its links as they are, and has this header too. That tells it from an error
of the API server, and from the response of a server that does not know the header.
"""
