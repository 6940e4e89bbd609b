# etcd leaks nothing while a peer keeps reconnecting.
# Each restart of s3 makes its peers and its clients connect again. One descriptor or thread that leaked for each
# connection would exceed the limits. report.html charts the resources.
version: 1
name: etcd-resources
system: etcd
cluster: {servers: 3}
traffic:
  - {at: 0s, for: 25s, load: {clients: 3, rate: 20/s}}
faults:
  - {at: 3s, kill: s3, restart_after: 500ms, every: 2s, times: 10}
forbid: [panic]
expect:
  # The disk has room for one more segment of the WAL.
  growth: {open_files: 12, threads: 12, disk: 100MiB, warm_up: 2s}
