"""The command line, with a module for each group of commands.

This package holds options and output. The work itself is in `podling.launcher` and `podling.admin`,
so that tests and the pytest plugin can do it without a terminal.
"""
