"""Conformance tests of SIG CLI: kubectl works against the cluster."""
