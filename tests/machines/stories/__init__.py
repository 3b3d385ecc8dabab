"""The steps of the stories in `test_stories.py`, and the project and customers that they share."""
