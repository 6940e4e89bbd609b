# `get` reads the local replica. The delay widens the time in which a follower lacks an acknowledged write.
version: 1
system: ../systems/jgroups-raft/cluster.yaml
workload: register
cluster: {servers: 3}
traffic:
  - {at: 0s, for: 12s, load: {clients: 12, rate: 20/s, keys: 3, mix: {read: 2, write: 1}}}
faults:
  - {at: 3s, for: 6s, delay: {link: "s3 <-> rest", by: 150ms}}
settle: 30s
