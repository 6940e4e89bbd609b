#!/bin/sh
# Reviews one of four products.
curl -fsS -m 5 -X POST "http://$1/products/$(shuf -n 1 -i 1-4)/reviews"
