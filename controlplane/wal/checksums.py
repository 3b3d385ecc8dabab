"""CRC-32C checksums (Castagnoli; RFC 3720, appendix B.4), which the CPU computes in hardware.

If the library's C extension is missing, its Python fallback gives the same sums a thousand times
more slowly. It warns about that, and the warning is suppressed so that it cannot become an error.
"""

import warnings

with warnings.catch_warnings():
    warnings.simplefilter("ignore", RuntimeWarning)
    import google_crc32c

SLOW = google_crc32c.implementation != "c"
"""Whether the C extension is missing, so that checksums are slow."""


def crc32c(data: bytes, value: int = 0) -> int:
    """Extend the checksum `value` with `data`. The signature is that of `zlib.crc32`."""
    checksum: int = google_crc32c.extend(value, data)
    return checksum
