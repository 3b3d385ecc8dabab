"""Authentication: by a client certificate or one of several kinds of bearer tokens.

    authenticators     all of them as one, in their order
    token_keys         the keys that sign service accounts' tokens, and their public documents
    service_accounts   issues and verifies these tokens
    static_tokens, bootstrap_tokens, oidc
                       the other kinds
    token_file         the file of static tokens
    config             which of them a server takes

May live here: what turns credentials into a `User`. Must not: what that user may do (`access`).
"""
