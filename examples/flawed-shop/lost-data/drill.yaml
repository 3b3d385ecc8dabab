# podling chaos drill -f examples/flawed-shop/lost-data/drill.yaml
version: 1
write: curl -fsS --noproxy '*' -X POST "$DATABASE_SERVICE_HOST:5000/{n}"
read: curl -fsS --noproxy '*' "$DATABASE_SERVICE_HOST:5000"
only: [crash, restart-all]
