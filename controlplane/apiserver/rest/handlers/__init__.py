"""Handlers of subresources and of resources that are not stored, such as logs and reviews."""
