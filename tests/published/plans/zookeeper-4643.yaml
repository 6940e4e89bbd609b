# s1 misses some writes, and dies during its DIFF sync: it has stored the new epoch, but not those writes. With that
# epoch it wins the election against s2, and truncates the log of s2.
version: 1
system: ../systems/zookeeper/cluster.yaml
workload: set
cluster: {servers: 3}
traffic:
  - {at: 0s, for: 50s, load: {clients: 6, rate: 10/s, mix: {add: 1}}}
faults:
  - {at: 3s, kill: s1, restart_after: 8s}
  - {at: 10s, kill: s2, name: no-quorum}
  - {when: {renames: {s1: currentEpoch}, from: no-quorum}, kill: "s1,s3", name: crash}
  - {at: 27s, restart: "s1,s2"}
  - {when: {ready: s2, from: crash, and: 2s}, restart: s3}
settle: 20s
