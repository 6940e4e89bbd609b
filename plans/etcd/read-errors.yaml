# etcd refuses to start if it cannot read its WAL.
# A server that took the error for the end of its log would forget acknowledged writes. etcd exits, and recovers after the heal.
version: 1
name: etcd-read-errors
system: etcd
cluster: {servers: 3}
traffic:
  - {at: 0s, for: 10s, load: {clients: 9, rate: 30/s}}
faults:
  - {at: 1s, for: 5s, fail_read: {node: s2, file: "*.wal"}}
  # etcd reads its WAL only when it starts.
  - {at: 1500ms, kill: s2, restart_after: 500ms}
