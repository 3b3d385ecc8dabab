"""Tests of `podling.testing` that need no cluster. The others are in tests/e2e."""
