"""Kubernetes' own CEL functions, with one file for each of upstream's libraries.

Each file declares its functions' signatures and implements them on ordinary Python values;
`cel.library` converts those values for the CEL library. Functions fail with a ValueError that has
upstream's text.
"""
