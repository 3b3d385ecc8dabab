"""Strategies for API extensions: custom resources, APIServices, storage version migrations."""
