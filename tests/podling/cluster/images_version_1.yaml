shop/cart:
- /srv/cart/bin/python
- -m
- cart
version:
- serve
- '0755'
- 1e3
- n
