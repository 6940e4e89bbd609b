#!/bin/sh
# Exits with 1 unless the store has each confirmed document with its content.
curl -fsS -m 10 -o stored "http://$1/objects" || exit 2
awk 'FILENAME == "stored" { stored[$1] = $0; next }
     stored[$1] != $0 { print "confirmed \"" $0 "\", but stored \"" stored[$1] "\""; exit 1 }' stored confirmed
