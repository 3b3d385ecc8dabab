"""Temporary clusters, and the helpers with which tests, the explorer and previews use them.

Users import these modules by their public names, from `podling.testing`.
"""
