"""Checks that many kinds share, and the vocabulary in which a kind states its rules as data."""
