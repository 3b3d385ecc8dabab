version: 1
namespace: drilled
check: "true"
command: ["true"]
only: [command]
requestTimeout: 30s
