"""Provides the `node_modules` of packed Node.js code."""
