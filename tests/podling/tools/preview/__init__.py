"""Tests of `podling.tools.preview` that need no cluster. The others are in tests/e2e."""
