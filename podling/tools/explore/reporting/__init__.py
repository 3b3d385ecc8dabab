"""Which schedules pass, which share a finding, and how that is shown."""
