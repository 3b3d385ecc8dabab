"""Adapters that implement one component's interface on top of another component."""
