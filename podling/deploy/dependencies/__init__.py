"""Provides the dependencies of packed code: the folder's own `.venv` or `node_modules` if they can
run on the cluster, or else ones that uv or npm installs.

The installers work on a copy of the folder, because they and the project's install scripts write to
their working directory. Their result is checked like an environment that the user has made.
"""
