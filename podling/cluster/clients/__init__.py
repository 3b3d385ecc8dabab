"""Blocking clients of a cluster's HTTPS endpoints, for commands and fixtures."""
