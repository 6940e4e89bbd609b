# Keys that etcd has deleted stay deleted.
# A follower misses many deletes and a compaction, and later all servers are killed. No read may return a
# value from before a delete.
version: 1
name: etcd-deletes
system: etcd
cluster: {servers: 3}
traffic:
  - {at: 0s, for: 11s, load: {clients: 6, rate: 100/s, keys: 40, mix: {read: 2, write: 2, delete: 1}}}
faults:
  - {at: 1s, kill: s3, restart_after: 3s}
  - {at: 3s, do: {compact: s1}}
  - {at: 6s, kill: all, restart_after: 500ms}
settle: 20s
