"""The table of a cluster's settings, and the checks of flags and configuration files."""
