"""Redirects `bind` and `connect` to the pod's address where pods share the loopback device."""
