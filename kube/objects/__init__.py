"""Helpers for Kubernetes objects and errors: metadata, conditions, quantities, selectors.

Everything here is pure. A function belongs here if it could be worked out on paper, with one object
as its input.
"""
