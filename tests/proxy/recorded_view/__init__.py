"""Tests of `podling.proxy.recorded_view`."""
