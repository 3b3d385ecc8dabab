"""Conformance tests of SIG Apps: the workload controllers."""
