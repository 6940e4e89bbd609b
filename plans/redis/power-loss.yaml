# Redis loses the most recent writes on power loss.
# It syncs its AOF once a second (`appendfsync everysec`), and acknowledges writes earlier. The safe variant,
# power-loss-safe.yaml, syncs before each response.
version: 1
name: redis-power-loss
system: redis
workload: set
cluster: {servers: 3}
traffic:
  - {at: 0s, for: 20s, load: {clients: 8, rate: 400/s, mix: {add: 1}}}
faults:
  - {at: 5s, power_off: all, restart_after: 1s}
  - {at: 12500ms, power_off: all, restart_after: 1s}   # half a period later, in case the first has just followed a sync
settle: 40s
expect: {violated: [lost]}
