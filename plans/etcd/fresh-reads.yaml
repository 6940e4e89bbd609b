# Safe variant of stale-reads: linearizable reads.
# A read completes only when a majority confirms it, so the partitioned member serves no reads.
version: 1
name: etcd-fresh-reads
system: {use: etcd, reads: linearizable}
cluster: {servers: 3, clients: {ann: s1, bob: s3}}
traffic:
  - {at: 0s, as: ann, write: {x: 1}}
  - {as: bob, read: x}
  - {at: 4s, as: ann, write: {x: 2}}
  - {as: ann, read: x}
  - {as: bob, read: x}
  - {at: 9s, as: ann, write: {x: 3}}
  - {as: ann, write: {x: 3}}   # the returning member may force an election, in which the first attempt times out
  - {as: bob, read: x, sees: 3}
faults:
  - {at: 1s, partition: "s1,s2 | s3", for: 6s}
settle: 20s
