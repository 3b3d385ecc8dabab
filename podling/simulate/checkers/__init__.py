"""Checkers that judge a recorded history of store operations against a model."""
