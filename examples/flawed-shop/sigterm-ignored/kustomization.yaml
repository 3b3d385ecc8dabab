# It runs on until it is killed.
resources: [../correct]
patches:
  - target: {kind: Deployment}
    patch: |
      - op: add
        path: /spec/template/spec/containers/0/env/-
        value: {name: ON_SIGTERM, value: ignore}
      - {op: add, path: /spec/template/spec/terminationGracePeriodSeconds, value: 8}
