"""Echoes a request's body, by HTTP on port 8080 and by HTTPS on port 8443. `GET /executed` lists the paths since the last time."""

import http.server
import ssl
import sys
import threading

executed: list[str] = []


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def answer(self, body: bytes) -> None:
        self.send_response(200)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def do_POST(self) -> None:
        body = self.rfile.read(int(self.headers["Content-Length"]))
        executed.append(self.path)
        self.answer(body)

    def do_GET(self) -> None:
        paths = " ".join(executed)
        executed.clear()
        self.answer(f"executed [{paths}]\n".encode())


context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
context.load_cert_chain(sys.argv[1])
secure = http.server.ThreadingHTTPServer(("", 8443), Handler)
secure.socket = context.wrap_socket(secure.socket, server_side=True)
threading.Thread(target=secure.serve_forever).start()
http.server.ThreadingHTTPServer(("", 8080), Handler).serve_forever()
