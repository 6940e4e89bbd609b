# etcd grows from one member to three.
# s2 joins as a voter, so the cluster has no quorum until it runs. s3 joins as a learner, and is then promoted. At the end the
# founder is killed, and the two new members must have all data and serve it.
version: 1
name: etcd-grow
system: etcd
cluster: {servers: 3, members: 1}
traffic:
  - {at: 0s, for: 26s, load: {clients: 6, rate: 30/s}}
faults:
  - {at: 1s, do: {add: s2}}
  - {at: 8s, do: {add-learner: s3}}
  - {at: 11s, do: {promote: s3}}
  - {at: 16s, kill: s1, restart_after: 9s}
expect: {unavailable: {max: 8s}}
