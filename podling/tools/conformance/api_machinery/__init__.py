"""Conformance tests of SIG API Machinery: CRDs, admission, watches, garbage collection, quotas."""
