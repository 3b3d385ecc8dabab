"""Gives packed code an environment that fits the cluster: the folder's own, or one from uv or npm.

The installers work on a copy of the folder, because they and the projects' own scripts write where
they run. What they make is judged like an environment that the user has made.
"""
