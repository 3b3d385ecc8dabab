"""Plans the way from what runs to a release, takes the steps, and judges the result."""
