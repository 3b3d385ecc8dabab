images:
  shop:
    project: /src/shop
    writable: true
version: 4
