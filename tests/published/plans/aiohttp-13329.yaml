# aiohttp repeats an idempotent request once if its connection breaks, but does not rewind the file that is its body.
# The second PUT stores an empty object, and succeeds.
version: 1
name: aiohttp-13329
system: ../systems/aiohttp/archive.yaml
traffic:
  - {at: 0s, for: 4s, load: {clients: 2, rate: 10/s}}
faults:
  - {when: {request: {from: app, to: store, name: "PUT /objects/*"}, nth: 5}, lose: call()}
