"""Conformance tests of SIG Architecture: the prerequisites for testing a cluster at all."""
