# etcd finds a member that restarts under another IP address.
# The members know each other by name. Two of them move in turn, and the third is then killed, so the cluster serves only if the
# two have found each other. The second stays hidden behind its previous address for a while.
version: 1
name: etcd-new-address
system: etcd
cluster: {servers: 3}
traffic:
  - {at: 0s, for: 26s, load: {clients: 6, rate: 30/s}}
faults:
  - {at: 1s, new_address: s1, restart_after: 500ms}
  - {at: 6s, new_address: s2, restart_after: 500ms}
  - {at: 6s, for: 3s, stale_lookup: s2}
  - {at: 12s, for: 2s, fail_lookup: s3}
  - {at: 12500ms, kill: s3, restart_after: 12s}
expect: {unavailable: {max: 9s}}
