"""Backward compatibility for module paths, names, arguments and commands of earlier releases.

The old spellings work without warnings and do not appear in any help text. Podling's own code uses
none of them. `tests/releases` checks the public API of each release against the current code.
"""
