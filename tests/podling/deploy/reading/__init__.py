"""Tests of `podling.deploy.reading` that need no real cluster. The others are in tests/e2e."""
