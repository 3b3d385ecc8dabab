"""Tests of `podling.tools.drill` that need no cluster. The others are in tests/e2e."""
