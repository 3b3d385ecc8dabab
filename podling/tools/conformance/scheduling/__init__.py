"""Conformance tests of SIG Scheduling: placement, preemption and LimitRanges."""
