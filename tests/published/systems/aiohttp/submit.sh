#!/bin/sh
# Submits one document, and records it once the service has confirmed it.
name=$(cat /proc/sys/kernel/random/uuid)
text="Invoice $name"
curl -fsS -m 5 -d "$text" "http://$1/documents/$name" && echo "$name $text" >>confirmed
