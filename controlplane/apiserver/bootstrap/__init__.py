"""Creates the objects that every cluster has, such as system namespaces and default roles."""
