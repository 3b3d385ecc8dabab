"""The kinds of files that name a project's Python packages, one in each module."""
