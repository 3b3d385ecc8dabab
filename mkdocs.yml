# scripts/build_site builds this. The hook makes all paths start at the root of the repository.
site_name: Podling
hooks: [scripts/site_hook.py]
site_url: !ENV [SITE_URL, ""] # The workflow that publishes the site sets these two.
repo_url: !ENV [REPOSITORY_URL, ""]
edit_uri: ""
theme:
  name: material
  font: false # The fonts would be loaded from another site.
  features: [content.code.copy, navigation.footer, navigation.top, search.highlight]
  palette:
    - media: "(prefers-color-scheme: light)"
      scheme: default
      toggle: {icon: material/weather-night, name: Switch to the dark theme}
    - media: "(prefers-color-scheme: dark)"
      scheme: slate
      toggle: {icon: material/weather-sunny, name: Switch to the light theme}
extra_css: [docs/site.css]
markdown_extensions:
  - pymdownx.highlight
  - pymdownx.superfences
  - pymdownx.tasklist
  - toc: {permalink: true}
validation:
  omitted_files: warn
  absolute_links: warn
  unrecognized_links: warn
  anchors: warn
not_in_nav: |
  /CONTRIBUTING.md
  /docs/README.md
  /docs/internals/decisions/[0-9]*
nav:
  - Home: README.md
  - First steps:
      - docs/guide/install.md
      - docs/guide/getting-started.md
      - docs/guide/concepts.md
      - docs/guide/macos.md
      - docs/guide/develop.md
      - docs/guide/grpc.md
      - docs/guide/pipelines.md
      - docs/guide/offline.md
      - examples/README.md
      - docs/guide/troubleshooting.md
      - docs/scope.md
  - Deploying:
      - docs/reference/deploy.md
      - docs/reference/python-dependencies.md
      - docs/reference/node-dependencies.md
      - docs/reference/releases.md
      - docs/reference/status.md
      - docs/reference/logs.md
      - docs/reference/project-backups.md
      - docs/guide/laptop.md
  - Learning:
      - docs/guide/learning.md
      - docs/reference/ui.md
  - Testing:
      - docs/guide/testing.md
      - docs/guide/explore.md
      - docs/reference/explore.md
      - docs/guide/watch-lag.md
      - docs/guide/helm-and-operators.md
      - docs/guide/preview.md
      - docs/guide/ci.md
      - docs/guide/chaos.md
      - docs/reference/drills.md
      - docs/reference/faults.md
      - docs/reference/strict.md
      - docs/reference/in-memory.md
      - docs/reference/clock.md
      - docs/reference/api-faults.md
      - docs/reference/envtest.md
      - docs/reference/kind.md
      - docs/reference/versions.md
  - Running services:
      - docs/guide/own-or-managed.md
      - docs/guide/go-live.md
      - docs/guide/operating.md
      - docs/reference/findings.md
      - docs/guide/monitoring.md
      - docs/guide/machines.md
      - docs/guide/backups.md
      - docs/guide/growing.md
      - docs/guide/access.md
      - docs/guide/security-checklist.md
  - Interfaces:
      - docs/reference/cli.md
      - docs/reference/environment.md
      - docs/reference/python-api.md
      - docs/reference/grpc.md
      - docs/reference/compatibility.md
      - CHANGELOG.md
  - Behavior:
      - docs/reference/differences.md
      - docs/reference/kinds.md
      - docs/reference/places.md
      - docs/reference/pods.md
      - docs/reference/images.md
      - docs/reference/mapping.md
      - docs/reference/storage.md
      - docs/reference/databases.md
      - docs/reference/network.md
      - docs/reference/scheduler.md
      - docs/reference/store.md
      - docs/reference/aggregation.md
      - docs/reference/fairness.md
      - docs/reference/limits.md
  - Traffic:
      - docs/reference/ingress.md
      - docs/reference/gateway.md
      - docs/reference/network-policy.md
      - docs/reference/mesh.md
  - Security:
      - docs/reference/security.md
      - docs/reference/admission.md
      - docs/reference/pod-security.md
      - docs/reference/encryption.md
      - docs/reference/audit.md
      - SECURITY.md
  - Results:
      - docs/reference/conformance.md
      - docs/reference/performance.md
      - benchmarks/README.md
  - Internals:
      - docs/internals/architecture.md
      - docs/internals/contributing.md
      - docs/internals/next-kubernetes.md
      - docs/internals/dependencies.md
      - docs/internals/decisions/README.md
