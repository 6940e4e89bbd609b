# Watches miss no change while the leader fails.
# Watches resume from their last revision after the kill, and keep moving between members.
# With `progress: true` in the load, etcd 3.4.23 violates `watch-progress`.
version: 1
name: etcd-watch
system: etcd
workload: watch
cluster: {servers: 3}
traffic:
  - {at: 0s, for: 8s, load: {clients: 6, rate: 50/s, mix: {send: 1}}}
  - {at: 0s, for: 8s, load: {clients: 3, rate: 40/s, mix: {poll: 1}, watches: 4}}
faults:
  - {at: 1500ms, kill: leader, restart_after: 500ms}
settle: 20s
