"""Adapters that implement the interface of one component by means of another."""
