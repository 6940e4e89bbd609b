# etcd grows from three members to five.
# It then tolerates two failures.
# etcd refuses a new member until all others have been connected for five seconds, so each command is repeated for a while.
version: 1
name: etcd-grow-to-five
system: etcd
cluster: {servers: 5, members: 3}
traffic:
  - {at: 0s, for: 30s, load: {clients: 10, rate: 30/s}}
faults:
  - {at: 4s, do: {add: s4}}
  - {at: 11s, do: {add: s5}}
  - {at: 20s, kill: "s1,s2", restart_after: 9s}
expect: {unavailable: {max: 8s}}
