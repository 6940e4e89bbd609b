"""One register over HTTP. Its arguments name its bugs: `thread-dies`, `crashes`, `leaks` and `panics-on-error`."""
import os
import socket
import sys
import threading
import time

BUGS = sys.argv[1:]
IS_RESTART = os.path.exists("value")
leaked = []


def compact() -> None:
    if IS_RESTART and ("thread-dies" in BUGS or "crashes" in BUGS):
        raise ValueError("the applied index is beyond the committed index")


def serve(connection: socket.socket) -> None:
    with connection.makefile("rb") as request:
        words = request.readline().decode().split()
        while request.readline().strip():
            pass
    if words[:1] == ["PUT"]:
        with open("next", "w") as file:
            file.write(words[1].split("/")[2])
        os.rename("next", "value")
    value = "null"
    if os.path.exists("value"):
        with open("value") as file:
            value = file.read()
    head = f"HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: {len(value)}"
    connection.sendall(f"{head}\r\n\r\n{value}".encode())


compactor = threading.Thread(target=compact)
compactor.start()
compactor.join()
if IS_RESTART and "crashes" in BUGS:
    sys.exit(1)
listener = socket.create_server(("0.0.0.0", 7000))
while True:
    with listener.accept()[0] as accepted:
        try:
            serve(accepted)
        except OSError as error:
            if "panics-on-error" in BUGS and error.errno == 5:
                print("Exception in thread writer:", error, flush=True)
                time.sleep(1)
                sys.exit(1)
            continue
        if "leaks" in BUGS:
            leaked.append((accepted.dup(), bytearray(b"x" * 200_000)))
            threading.Thread(target=time.sleep, args=[3600], daemon=True).start()
            with open(f"request-{time.time_ns()}", "w") as spool:
                spool.write("x" * 1000)
