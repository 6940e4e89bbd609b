#!/bin/sh
# Exits with 1 if a confirmed order is not shipped, and with 2 if the carrier does not answer. Usage: shipped.sh HOST:PORT
curl -fsS -m 5 -o shipments "http://$1/shipments" || exit 2
missing=$(grep -vxFf shipments confirmed)
for order in $missing; do
    echo "order $order was confirmed, but not shipped"
done
[ -z "$missing" ]
