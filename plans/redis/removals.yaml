# Elements that Redis has removed from a set stay removed.
# The append-only file is rewritten while elements come and go, and then all servers lose power.
version: 1
name: redis-removals
system: {use: redis, arguments: {redis: "--appendfsync always"}, crash: {may_lose: 0s}}
workload: set
cluster: {servers: 3}
traffic:
  - {at: 0s, for: 8s, load: {clients: 4, rate: 100/s, mix: {read: 1, add: 14, remove: 6}}}
faults:
  - {at: 2s, do: {rewrite-aof: leader}}
  - {at: 4s, power_off: all, restart_after: 500ms}
settle: 40s
