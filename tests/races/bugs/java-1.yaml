version: 1
name: java-1
about: a Bitcask-style store
servers:
  count: 1
  start: "races-java {ip} 7000"
  env: {BUG: java-1}
  ready: {tcp: 7000}
clients:
  speaks: http
  port: 7000
  read: "GET /{workload}/{key}"
  write: "POST /write/{key}/{value}"
  cas: "POST /cas/{key}/{from}/{to}"
  add: "POST /add/{key}/{value}"
workloads: [register, counter]
claims: linearizable
survives: [process, network, power, clock]
