# Without a probe, it is Ready while it is still starting.
resources: [../correct]
patches:
  - target: {kind: Deployment}
    patch: |
      - {op: remove, path: /spec/template/spec/containers/0/readinessProbe}
      - op: add
        path: /spec/template/spec/containers/0/env/-
        value: {name: START_SECONDS, value: "2"}
