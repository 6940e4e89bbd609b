version: 1
name: go-2
about: an in-memory store with a WAL and snapshots
servers:
  count: 1
  start: "races-go {ip}:7000"
  env: {BUG: go-2}
  ready: {tcp: 7000}
clients:
  speaks: http
  port: 7000
  read: "GET /read?key={key}"
  write: "POST /write?key={key}&value={value}"
  cas: "POST /cas?key={key}&from={from}&value={to}"
  add: "POST /add?key={key}&value={value}"
workloads: [register, set]
claims: linearizable
survives: [process, network, power, clock]
