"""A mock of an outside API: `PUT /shipments/ORDER` ships an order, and `GET /shipments` lists them."""

from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

shipped: set[str] = set()


class Handler(BaseHTTPRequestHandler):
    def do_PUT(self) -> None:
        shipped.add(self.path.removeprefix("/shipments/"))
        self.respond("")

    def do_GET(self) -> None:
        self.respond("".join(f"{order}\n" for order in sorted(shipped)))

    def respond(self, body: str) -> None:
        self.send_response_only(200)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body.encode())


ThreadingHTTPServer(("", 9000), Handler).serve_forever()
