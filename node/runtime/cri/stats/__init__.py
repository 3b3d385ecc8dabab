"""What containers and sandboxes use: `samples` measures, `stats_calls` answers CRI with it, and
`cadvisor` gives it cAdvisor's names. Nothing is measured but on request."""
