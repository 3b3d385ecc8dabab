"""Authentication by client certificate or bearer token.

    authenticators     tries all authenticators in order
    token_keys         the keys that sign service account tokens
    service_accounts   issues and verifies service account tokens
    static_tokens, bootstrap_tokens, oidc
                       the other kinds of tokens
    token_file         parses the file of static tokens
    config             selects the authenticators of a server

This package turns credentials into a `User`. Permissions belong in `authorization`.
"""
