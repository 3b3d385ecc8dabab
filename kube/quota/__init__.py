"""Computes ResourceQuota usage, which the API server enforces and a controller sums up. Pure.

Source: the page "Resource Quotas"; pkg/quota/v1/evaluator/core.
"""
