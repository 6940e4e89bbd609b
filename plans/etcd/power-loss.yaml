# etcd survives power loss and torn writes.
# It repairs a WAL whose last write was torn, and exits when an fsync fails.
version: 1
name: etcd-power-loss
system: etcd
cluster: {servers: 3}
traffic:
  - {at: 0s, for: 22s, load: {clients: 12, keys: 20, mix: {read: 2, write: 2, cas: 1}}}
  # A pass needs a write after the last restart, which takes several seconds on a busy machine.
  - {at: 22s, for: 10s, load: {clients: 6, rate: 5/s, keys: 20}}
faults:
  - {at: 2s, power_off: {node: all, keep: any}, restart_after: 1s}
  - {at: 8s, torn_write: follower, restart_after: 1s}
  - {at: 12s, fail_fsync: leader, restart_after: 1s}
  - {at: 16s, power_off: all, restart_after: 1s}
settle: 40s
