# A reader that is held between its two locks puts an outdated value into the cache.
version: 1
system: go-2.yaml
traffic:
  - {at: 0s, for: 2s, load: {clients: 4, rate: 100/s, keys: 1, mix: {read: 3, write: 1}}}
faults:
  - {when: {calls: {s1: main.item.render}, nth: 3}, times: 5, stall: trigger(), for: 100ms}
