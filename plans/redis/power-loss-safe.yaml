# Safe variant of power-loss: `appendfsync always`.
version: 1
name: redis-power-loss-safe
system: {use: redis, arguments: {redis: "--appendfsync always"}, crash: {may_lose: 0s}}
workload: set
cluster: {servers: 3}
traffic:
  - {at: 0s, for: 20s, load: {clients: 8, rate: 400/s, mix: {add: 1}}}
faults:
  - {at: 5s, power_off: all, restart_after: 1s}
  - {at: 12500ms, power_off: all, restart_after: 1s}
settle: 40s
