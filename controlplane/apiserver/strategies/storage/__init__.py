"""Persistent volumes, their claims and classes, and the kinds of CSI."""
