"""Tests of `podling.tools.judging`."""
