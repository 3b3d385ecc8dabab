"""Conformance tests of SIG Node: pods, their containers, and the related API objects."""
