"""Tests of `podling.launcher.private_network`."""
