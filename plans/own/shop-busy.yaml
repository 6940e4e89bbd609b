version: 1
system: shop.yaml
traffic:
  - {at: 0s, for: 6s, load: {clients: 4, rate: 10/s}}
faults:
  - {at: 1s, for: 1s, respond: {to: carrier, status: 503}}
  - {at: 3s, for: 1s, respond: {to: carrier, status: 429, headers: {Retry-After: "1"}}}
