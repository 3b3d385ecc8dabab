"""Workloads that keep pods running, their templates and their disruption budgets."""
