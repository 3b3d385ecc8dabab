"""Tests of `podling.deploy` that need no cluster. The others are in tests/e2e."""
