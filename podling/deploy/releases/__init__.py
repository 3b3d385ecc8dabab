"""The numbered releases that a project's namespace remembers."""
