"""Reads a Python project, and installs its packages with its own tool and uv."""
