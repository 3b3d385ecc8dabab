"""Decides what to do for a pod, and which status to report. Pure.

A `pod_view.PodView` holds everything that is known at one moment, and `pod_plan` and `pod_status`
are computed from it. Nothing here uses a clock, a call or a file; the workers in `pods` carry out
the decisions.
"""
