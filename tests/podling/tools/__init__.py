"""Tests of `podling.tools`."""
