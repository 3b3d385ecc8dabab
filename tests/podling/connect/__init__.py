"""Tests of `podling.connect` that need no cluster. The others are in tests/e2e."""
