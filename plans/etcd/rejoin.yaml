# A follower that rejoins forces an election.
# While it is cut off, the follower keeps raising its term. Its first message after the heal makes the healthy
# leader step down. No data is harmed, so the plan forbids the election. etcd 3.5 has pre-votes on by default.
version: 1
name: etcd-rejoin
system: {use: etcd, arguments: "--pre-vote=false"}
cluster: {servers: 3}
traffic:
  - {at: 0s, for: 15s, load: {clients: 3, rate: 20/s}}
faults:
  - {at: 1s, for: 5s, isolate: follower}
forbid: [leader-elected, panic]
expect: {violated: [forbidden-events]}
