# It connects to its database once, and never again.
resources: [../correct, ../lost-data]
patches:
  - target: {kind: Deployment}
    patch: |
      - op: add
        path: /spec/template/spec/containers/0/env/-
        value: {name: DATABASE, value: database}
