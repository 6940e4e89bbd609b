# The trigger holds a WAL sync while the premature response reaches the client. The power must fail before the next
# backend commit, which would save the write; commits are 100 ms apart.
version: 1
system: ../systems/etcd/single.yaml
workload: set
traffic:
  - {at: 0s, for: 20s, load: {clients: 3, rate: 40/s, mix: {add: 1}}}
faults:
  - {when: {syncs: {s1: "*.wal"}, stage: before, nth: 15, and: 20ms}, times: 4, power_off: s1, restart_after: 100ms}
settle: 30s
