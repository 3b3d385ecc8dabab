"""Conformance tests of SIG Auth: service accounts and certificates."""
