"""The served resources: one record for each kind in each version, and the catalog of them.

A record holds everything that is specific to a kind, so the rest of the server is generic. Built-in
records come from generated rows, data tables and strategies. Custom ones are built from their
CustomResourceDefinition at run time.
"""
