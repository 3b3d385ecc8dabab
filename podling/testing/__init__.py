"""The clusters and namespaces that the pytest plugin gives to tests.

The product itself imports nothing from here. Tests in other frameworks may use it too.
"""
