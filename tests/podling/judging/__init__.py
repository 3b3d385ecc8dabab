"""Tests of `podling.judging`."""
