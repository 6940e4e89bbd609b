# Safe variant of rejoin: the follower needs pre-votes.
version: 1
name: etcd-rejoin-safe
system: {use: etcd, arguments: "--pre-vote=true"}
cluster: {servers: 3}
traffic:
  - {at: 0s, for: 15s, load: {clients: 3, rate: 20/s}}
faults:
  - {at: 1s, for: 5s, isolate: follower}
forbid: [leader-elected, panic]
