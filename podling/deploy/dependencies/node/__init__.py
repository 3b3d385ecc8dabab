"""Reads a Node.js project, and installs its packages with npm, Yarn or pnpm."""
