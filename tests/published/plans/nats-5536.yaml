# Each change of term or vote truncates tav.idx and then writes it. A server that dies in between leaves the file empty, and
# panics when it starts.
version: 1
name: nats-5536
system: nats
workload: log
cluster: {servers: 3}
traffic:
  - {at: 0s, for: 10s, load: {clients: 3, rate: 10/s}}
faults:
  - {at: 1.5s, do: {step-down: leader}}
  - {when: {writes: {any: tav.idx}, from: 1s}, kill: trigger(), restart_after: 500ms}
fail_fast: true
