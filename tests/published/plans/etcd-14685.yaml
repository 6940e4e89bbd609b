# Defragmentation commits applied entries without the consistent index, so a member that dies before its next commit
# applies them twice. Its revisions then run ahead, and this workload uses revisions as ids.
version: 1
system: etcd
workload: unique-ids
cluster: {servers: 3}
traffic:
  - {at: 0s, for: 32s, load: {clients: 18, rate: 120/s}}
faults:
  - {at: 2s, every: 10s, times: 3, do: {defrag: s3}}
  - {when: {renames: {s3: "db.tmp.*"}}, times: 3, kill: s3, restart_after: 100ms}
settle: 30s
