"""Faults that tests inject into the API: the rules, and what they do to requests and watches.

Nothing here is imported until a cluster has its first rule.
"""
