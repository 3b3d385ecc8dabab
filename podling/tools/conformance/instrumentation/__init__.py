"""Conformance tests of SIG Instrumentation: events."""
