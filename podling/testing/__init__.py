"""The clusters and namespaces that the pytest plugin gives to tests.

In the product, only that plugin imports it. Tests in other frameworks may use it too.
"""
