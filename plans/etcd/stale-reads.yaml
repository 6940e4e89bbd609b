# etcd serves stale values with `serializable` reads.
# A single member serves such a read locally. A partitioned member lacks the latest writes, and serves stale
# values until the partition heals. This plan expects that violation.
# The safe variant, fresh-reads.yaml, uses the default linearizable reads.
version: 1
name: etcd-stale-reads
system: {use: etcd, reads: serializable}
cluster: {servers: 3, clients: {ann: s1, bob: s3}}
traffic:
  - {at: 0s, as: ann, write: {x: 1}}
  - {as: bob, read: x}
  - {at: 4s, as: ann, write: {x: 2}}
  - {as: ann, read: x}
  - {as: bob, read: x}
  - {at: 9s, as: ann, write: {x: 3}}
  - {as: ann, write: {x: 3}}   # the returning member may force an election, in which the first attempt times out
faults:
  - {at: 1s, partition: "s1,s2 | s3", for: 6s}
settle: 20s
expect: {violated: [linearizable]}
