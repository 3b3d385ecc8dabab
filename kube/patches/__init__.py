"""JSON Patch, JSON Merge Patch, strategic merge patch and server-side apply. Pure.

The API server decides which resources accept a patch, and what happens to the result.
"""
