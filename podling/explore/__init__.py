"""Finds an operator's bugs by trying a fault at each of its writes. See docs/guide/explore.md."""
