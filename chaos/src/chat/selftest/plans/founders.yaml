# A cluster outgrows its only founder, which then loses its disk behind a partition: finds bugs in the formation.
version: 1
name: founders
cluster:
  servers: 1
  clients: [ann]
traffic:
  - {at: 200ms, for: 6s, load: {clients: 4, rate: 40/s}}
faults:
  - {at: 500ms, add: s2}
  - {when: {after: f1}, add: s3}
  - {when: {after: f2, and: 500ms}, for: 2s, partition: "s1 | rest"}
  - {when: {after: f2, and: 500ms}, wipe: s1, restart_after: 200ms}
  - {when: {after: f3, and: 500ms}, replace: s1}
settle: 15s
