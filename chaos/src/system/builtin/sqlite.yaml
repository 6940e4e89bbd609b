# SQLite is a library: here a small Python server commits each row with it, and then responds.
# SYNCHRONOUS is the pragma of that name: FULL, NORMAL or OFF.
version: 1
name: sqlite
about: a database in a library, here the one in this version of Python

needs:
  python3: "sudo apt-get install -y python3"

servers:
  count: 1
  files:
    server.py: |
      import json, os, sqlite3, sys, threading
      from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

      database = sqlite3.connect("rows.db", check_same_thread=False)
      database.execute("pragma journal_mode=WAL")
      database.execute("pragma synchronous=" + os.environ["SYNCHRONOUS"])
      database.execute("create table if not exists rows (value integer)")
      one_at_a_time = threading.Lock()

      class Handler(BaseHTTPRequestHandler):
          protocol_version = "HTTP/1.1"
          disable_nagle_algorithm = True

          def do_GET(self):
              with one_at_a_time:
                  rows = database.execute("select distinct value from rows").fetchall()
              self.answer([value for (value,) in rows])

          def do_POST(self):
              with one_at_a_time, database:  # which commits
                  database.execute("insert into rows values (?)", [int(self.path[1:])])
              self.answer("committed")

          def do_DELETE(self):
              with one_at_a_time, database:
                  database.execute("delete from rows where value = ?", [int(self.path[1:])])
              self.answer("committed")

          def answer(self, value):
              body = json.dumps(value).encode()
              self.send_response(200)
              self.send_header("Content-Length", str(len(body)))
              self.end_headers()
              self.wfile.write(body)

          def log_message(self, *words):
              pass

      ThreadingHTTPServer((sys.argv[1], 8080), Handler).serve_forever()
  env: {SYNCHRONOUS: FULL}
  start: "python3 server.py {ip}"
  ready: {tcp: 8080}

clients: {speaks: http, port: 8080, read: "GET /", add: "POST /{value}", remove: "DELETE /{value}"}
workloads: [set]
claims: linearizable
