#!/bin/sh
# Requests one transfer, and records it once the service has confirmed it.
transfer=$(cat /proc/sys/kernel/random/uuid)
curl -fsS -m 5 -X POST "http://$1/transfers/$transfer" && echo "$transfer" >>confirmed
