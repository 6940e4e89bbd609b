#!/bin/sh
# Places one order at a random server, and records it if it is confirmed. Usage: order.sh HOST:PORT,HOST:PORT
server=$(echo "$1" | tr , '\n' | shuf -n 1)
order=$(od -An -N16 -tx1 /dev/urandom | tr -d ' ')
curl -fsS -m 5 -X POST "http://$server/$order" && echo "$order" >>confirmed
