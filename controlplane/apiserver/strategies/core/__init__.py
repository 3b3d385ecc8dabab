"""Namespaces, nodes, configuration, Events, quotas, and the classes that pods name."""
