"""Plans the steps from a project's running objects to a new release, runs them, and judges the
result.
"""
