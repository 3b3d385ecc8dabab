"""Tests of `podling.deploy.releases` that need no real cluster. The others are in tests/e2e."""
