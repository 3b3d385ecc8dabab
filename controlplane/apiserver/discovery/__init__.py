"""Discovery and OpenAPI documents, generated from the served kinds. Pure.

Serving them over HTTP belongs in `rest`.
"""
