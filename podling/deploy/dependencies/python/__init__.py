"""Provides the virtual environment of packed Python code."""
