"""Checks and stores new image mappings, for `podling image map` and for tests."""
