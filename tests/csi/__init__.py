"""A strict CSI driver for tests, written against the CSI specification, and an attacher for it."""
