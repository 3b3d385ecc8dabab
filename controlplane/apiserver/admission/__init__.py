"""Admission control: the chain of plugins that may change or refuse a write."""
