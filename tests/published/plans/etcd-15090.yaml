# Repairing the first torn write truncates the WAL's preallocated space. The second torn record therefore extends
# beyond the end of the file, which the decoder treats as fatal instead of repairing it.
version: 1
system: etcd
workload: register
cluster: {servers: 3}
traffic:
  - {at: 0s, for: 45s, load: {clients: 6, rate: 10/s, bytes: 4000..8000, mix: {write: 3, read: 1}}}
faults:
  - {at: 2s, torn_write: {node: s2, file: "*.wal"}, restart_after: 500ms}
  # A write within one sector is lost whole, so there are spare attempts.
  - {when: {after: f1, and: 1s}, torn_write: {node: s2, file: "*.wal"}, restart_after: 500ms}
  - {when: {after: f2, and: 1s}, torn_write: {node: s2, file: "*.wal"}, restart_after: 500ms}
  - {when: {after: f3, and: 1s}, torn_write: {node: s2, file: "*.wal"}, restart_after: 500ms}
  - {when: {after: f4, and: 1s}, torn_write: {node: s2, file: "*.wal"}, restart_after: 500ms}
settle: 30s
