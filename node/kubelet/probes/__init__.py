"""Runs container probes, and evaluates their results.

`probe_state` evaluates (pure), `prober` runs one probe, and `pod_probes` schedules the probes of a
pod. `planning` decides what a result means for the pod.
"""
