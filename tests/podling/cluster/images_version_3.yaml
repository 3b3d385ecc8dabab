images:
  dask:
    venv: /src/dask
  shop:
    command:
    - python
    - app.py
    env:
      DEBUG: '1'
    project: /src/shop
    venv: /src/shop/.venv
version: 3
