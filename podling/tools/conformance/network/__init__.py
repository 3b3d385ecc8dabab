"""Conformance tests of SIG Network: Services, their endpoints, DNS and proxies."""
