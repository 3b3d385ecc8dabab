"""What the explorer, the drills and the test fixtures share to run and judge a user's programs."""
