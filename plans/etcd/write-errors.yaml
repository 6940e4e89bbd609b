# etcd replaces a leader that cannot write.
# Every write of the leader fails with EIO. The heal restarts it, and no acknowledged write is lost.
version: 1
name: etcd-write-errors
system: etcd
cluster: {servers: 3}
traffic:
  - {at: 0s, for: 16s, load: {clients: 9, rate: 30/s}}
faults:
  - {at: 1s, for: 12s, fail_write: leader}
expect: {unavailable: {max: 9s}}
