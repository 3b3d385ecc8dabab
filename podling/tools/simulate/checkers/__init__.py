"""Checkers that verify a recorded history of store operations against a model."""
