# A checkpoint fails to sync a table. The kernel marks the pages clean, so the next checkpoint succeeds without them,
# and recovery starts after their WAL records. 16392 is the file of the client's table `paxosctl_set`.
version: 1
system: ../systems/postgres/standalone.yaml
workload: set
traffic:
  - {at: 0s, for: 50s, load: {clients: 4, rate: 50/s, mix: {add: 1}}}
faults:
  - {at: 4s, fail_fsync: {node: s1, file: "base/*/16392"}}
  - {at: 5s, do: {checkpoint: s1}}
  - {at: 24s, do: {checkpoint: s1}}
  - {at: 27s, power_off: s1, restart_after: 200ms}
settle: 20s
