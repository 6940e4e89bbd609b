# s3 falls so far behind that the leader sends it a snapshot. It dies after its WAL has the snapshot's commit index,
# and before the snapshot file exists.
version: 1
system: ../systems/etcd/cluster.yaml
workload: set
cluster: {servers: 3}
traffic:
  - {at: 0s, for: 50s, load: {clients: 90, rate: 900/s, mix: {add: 1}}}
faults:
  - {at: 1s, kill: s3}
  - {when: {prints: {leader: "compacted raft log"}, and: 1s}, restart: s3}
  - {when: {creates: {s3: "*.snap"}, stage: before}, kill: s3, restart_after: 200ms}
settle: 40s
