"""Tests of `podling.tools.chaos`."""
