"""Hollow nodes: real kubelets on a runtime in memory, which only pretends to run containers."""
