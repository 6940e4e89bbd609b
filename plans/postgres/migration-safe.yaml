# A two-step migration spares the running release.
# The new column is added before the rolling upgrade, and the old one is dropped after it. Compare postgres/migration.
version: 1
name: postgres-migration-safe
system:
  version: 1
  name: users
  needs:
    python3: sudo apt-get install -y python3
    curl: sudo apt-get install -y curl
    sh: sudo apt-get install -y dash
  roles:
    db: {use: postgres, count: 1}
    app:
      count: 2
      tolerates: 1
      after: db
      start: python3 app.py
      stop: SIGTERM
      ready: {tcp: 8080}
      env: {PGHOST: "{db.ip}", PGUSER: postgres, NAME_COLUMN: name}   # the old release
      files:
        app.py: |
          import http.server, os, subprocess
          insert = "INSERT INTO users (%s) VALUES ('Ann')" % os.environ["NAME_COLUMN"]
          class Handler(http.server.BaseHTTPRequestHandler):
              def do_POST(self):
                  failed = subprocess.call(["psql", "-qc", insert])
                  self.send_response(500 if failed else 201)
                  self.end_headers()
          http.server.ThreadingHTTPServer(("", 8080), Handler).serve_forever()
  setup: psql -h {db.ip} -U postgres -c "CREATE TABLE users (name text)"
  do:
    expand: psql -h {ip} -U postgres -c "ALTER TABLE users ADD full_name text"
    contract: >-
      psql -h {ip} -U postgres -c "UPDATE users SET full_name = name WHERE full_name IS NULL; ALTER TABLE users DROP name"
  # Like a load balancer, the load tries the next server if one is down. curl exits with 22 after a 500.
  load: >-
    sh -c 'for app in $(echo {app:8080} | tr , " "); do curl -fs -m 5 -X POST $app;
    case $? in 0) exit;; 22) echo $app >> errors; exit 1;; esac; done; exit 1'
  checks:
    no-server-errors:
      run: sh -c '[ ! -e errors ] || { echo $(wc -l < errors) responses had status 500; exit 1; }'
      retry: false
    every-user-named:
      run: sh -c 'test $(psql -h {db.ip} -U postgres -Atc "SELECT count(*) FROM users WHERE full_name IS NULL") = 0'
      violates: [1]
      retry: false
traffic:
  - {at: 0s, for: 8s, load: {clients: 2, rate: 5/s}}
faults:
  - {at: 1s, do: {expand: db}}
  - {at: 3s, restart: {node: s2, env: {NAME_COLUMN: full_name}}}   # a container would get image: users:2
  - {at: 5s, restart: {node: s3, env: {NAME_COLUMN: full_name}}}
  - {at: 7s, do: {contract: db}}
