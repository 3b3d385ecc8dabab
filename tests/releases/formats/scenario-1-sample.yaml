version: 1
operator: ./bin/manager
sample: site.yaml
beside: ["./fake --port {port2}"]
exec: [{command: "psql *", output: primary, exitCode: 3, pod: db-0}]
only: ["*:change:*"]
