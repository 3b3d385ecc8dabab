"""Spellings of earlier releases that keep working: module paths, names, arguments and commands.

They work silently and appear in no help. Podling's own code uses none of them.
`tests/releases` checks the public surface of each release against today's code.
"""
