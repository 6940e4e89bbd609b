version: 1
name: rust-1
about: an LSM store
servers:
  count: 1
  start: "races-rust {ip}:7000"
  env: {BUG: rust-1}
  ready: {tcp: 7000}
clients:
  speaks: http
  port: 7000
  read: "GET /{workload}/{key}"
  write: "POST /write/{key}/{value}"
  cas: "POST /cas/{key}/{from}/{to}"
  add: "POST /add/{key}/{value}"
workloads: [register, set]
claims: linearizable
survives: [process, network, power, clock]
