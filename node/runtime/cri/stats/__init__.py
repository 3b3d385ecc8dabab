"""The resource usage of containers and sandboxes, measured only on request.

`samples` measures, `stats_calls` serves the results over CRI, and `cadvisor` gives them cAdvisor's
names.
"""
