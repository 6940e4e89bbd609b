"""TLS before a registry on loopback: tls_front.py PORT CERTIFICATE KEY. Prints its own port.

It also plays an HTTP proxy, whose every tunnel ends at that registry, and prints each CONNECT."""
import socket
import socketserver
import ssl
import sys

context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
context.load_cert_chain(sys.argv[2], sys.argv[3])


def head(stream):
    text = b""
    while not text.endswith(b"\r\n\r\n") and (byte := stream.recv(1)):
        text += byte
    return text


class Front(socketserver.BaseRequestHandler):
    def handle(self):
        if self.request.recv(1, socket.MSG_PEEK) == b"C":
            print(head(self.request).decode().splitlines()[0], flush=True)
            self.request.sendall(b"HTTP/1.1 200 OK\r\n\r\n")
        try:
            with context.wrap_socket(self.request, server_side=True) as client:
                with socket.create_connection(("127.0.0.1", int(sys.argv[1]))) as registry:
                    registry.sendall(head(client))
                    while part := registry.recv(65536):
                        client.sendall(part)
        except OSError:
            pass


server = socketserver.ThreadingTCPServer(("127.0.0.1", 0), Front)
print(server.server_address[1], flush=True)
server.serve_forever()
