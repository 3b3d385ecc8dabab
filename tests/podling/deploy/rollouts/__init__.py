"""Tests of `podling.deploy.rollouts` that need no real cluster. The others are in tests/e2e."""
