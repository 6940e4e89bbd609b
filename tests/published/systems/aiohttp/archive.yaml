version: 1
name: archive
about: a service that uploads documents to an object store with aiohttp
roles:
  app:
    count: 1
    after: store
    start: "release-python {here}/archive.py http://store:9000"
    ready: {tcp: 8080}
beside:
  store: {start: "release-python {here}/store.py", ready: {tcp: 9000}}
load: "sh {here}/submit.sh {app:8080}"
checks:
  archived: {run: "sh {here}/archived.sh store:9000", violates: [1], retry: false}
survives: [process, network]
