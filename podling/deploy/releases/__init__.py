"""The numbered releases of a project, which are recorded in its namespace."""
