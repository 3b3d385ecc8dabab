"""Faults that tests inject into the API: the rules, and what they do to requests and watches.

Only `gate` is imported until the path is called or the store has a rule.
"""
