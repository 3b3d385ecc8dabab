"""The store's replicated state: keys with their history, leases, and the commands that change them.

This package is pure: it takes the time as an argument, and never waits.
"""
