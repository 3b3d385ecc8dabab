"""Tests of `podling.tools.harness` that need no cluster. The others are in tests/e2e."""
