"""Graceful node shutdown: notices that the machine powers off, and stops pods in order."""
