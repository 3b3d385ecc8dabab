"""The manual: its guides run as written, and its links and generated pages are current."""
