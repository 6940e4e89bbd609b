# Elections raise the term. After a restart of the whole cluster, s1 and s2 count terms from 0 again. The stale log of
# s3 then ends in a higher term than theirs, so s3 wins an election and overwrites committed entries.
version: 1
system: ../systems/pysyncobj/cluster.yaml
workload: set
cluster: {servers: 3}
traffic:
  - {at: 0s, for: 42s, load: {clients: 9, rate: 15/s, mix: {add: 1}}}
faults:
  - {at: 1s, every: 5s, times: 3, kill: leader, restart_after: 2s}
  - {at: 18s, kill: servers}
  - {at: 19s, restart: "s1,s2"}
  - {at: 27s, kill: "s1,s2"}
  - {at: 28s, restart: "s2,s3"}
  - {at: 36s, restart: s1}
settle: 30s
