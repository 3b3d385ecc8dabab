apiVersion: example.podling.dev/v1
kind: Site
metadata: {name: shop}
spec: {host: shop.example.com}
