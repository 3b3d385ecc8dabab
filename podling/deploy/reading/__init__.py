"""Reads a folder with a compose file or a Procfile into the `model`."""
