images:
  controller:
    command:
    - /src/bin/manager
    paths:
      /manager:
      - /src/bin/manager
    user: 65532:10
  web:
    command:
    - serve
version: 2
