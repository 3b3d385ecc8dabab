version: 1
rules:
- images: "*"
- images: GHCR.io:443/shop/
  keys:
  - |
    -----BEGIN PUBLIC KEY-----
    MFkwEwYHKoZIzj0CAQYIKoZIzj0DAQcDQgAElnuOzFYr4hw6j24K807rOJF/U3ms
    ApzSKaYwdwRlGQnCFz340DptCa0EAa761avIJX8ZFJ2Jc1Kzqz+0YdnVEA==
    -----END PUBLIC KEY-----
- images: ghcr.io/shop/tools
- images: docker.io/library/busybox
  local: true
