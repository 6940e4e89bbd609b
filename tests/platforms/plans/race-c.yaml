# A thread that is held between reading and storing the last id hands out a duplicate.
version: 1
system:
  name: ids
  servers: {count: 1, start: id_server, ready: {tcp: 7000}}
  clients: {speaks: lines}
  workloads: [unique-ids]
traffic:
  - {at: 0s, for: 1s, load: {clients: 3, rate: 30/s}}
faults:
  - {when: {calls: {s1: successor}, nth: 3}, stall: trigger(), for: 200ms}
