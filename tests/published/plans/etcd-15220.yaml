# A progress request is answered with the store's current revision, even if a watch on that stream is still catching
# up from an earlier revision. No fault is needed.
version: 1
system: etcd
workload: watch
cluster: {servers: 3}
traffic:
  - {at: 0s, for: 12s, load: {clients: 6, rate: 60/s, mix: {send: 1}}}
  - {at: 0s, for: 12s, load: {clients: 3, rate: 40/s, mix: {poll: 1}, progress: true}}
settle: 30s
