# The periodic backend commit can store an entry's consistent index without the entry's write, and a kill then makes
# the omission permanent. That is likeliest while a member catches up, so s2 is killed a few commits after each start.
version: 1
system: {use: etcd, arguments: "--backend-batch-interval 2ms"}
workload: set
cluster: {servers: 3}
traffic:
  - {at: 0s, for: 60s, load: {clients: 200, mix: {add: 1}}}
faults:
  - {at: 1s, kill: s2, restart_after: 10s}
  - {when: {syncs: {s2: "snap/db"}, from: 5s, nth: 24}, times: 25, kill: s2, restart_after: 300ms}
settle: 60s
