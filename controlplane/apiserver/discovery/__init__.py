"""Discovery and OpenAPI documents, generated from the kinds. Pure.

May live here: documents that follow from the kinds alone. How they travel belongs into `rest`.
"""
