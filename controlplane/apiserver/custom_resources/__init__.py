"""Serves the kinds that CustomResourceDefinitions define, and deletes their objects with them.

Every API server does this independently, and writes by compare-and-swap.
"""
