# etcd replaces a leader whose disk hangs.
# The leader's process keeps running, but no write or sync returns. etcd sends heartbeats from the loop that writes its WAL,
# so they stop too. A system that renews its leadership without touching its disk violates `unavailable` here.
version: 1
name: etcd-hung-disk
system: etcd
cluster: {servers: 3}
traffic:
  - {at: 0s, for: 16s, load: {clients: 9, rate: 30/s}}
faults:
  - {at: 1s, for: 12s, hang_disk: leader}
expect: {unavailable: {max: 9s}}
