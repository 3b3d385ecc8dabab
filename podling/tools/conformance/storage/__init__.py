"""Conformance tests of SIG Storage: volumes and the related API objects."""
