"""A TCP server that relies on others. Each argument is an option, as NAME or NAME=VALUE."""

import contextlib
import os
import signal
import socket
import sys
import threading
import time

options = dict(argument.partition("=")[::2] for argument in sys.argv[1:])


def call(address: str) -> socket.socket:
    host, port = address.split(",")[0].split(":")
    connection = socket.create_connection((host, int(port)), timeout=1)
    connection.sendall(b"?")
    assert connection.recv(1) == b"!"
    return connection


def answer(connection: socket.socket) -> None:
    with connection, contextlib.suppress(OSError):
        while connection.recv(1):
            connection.sendall(b"!")


def stop(*_: object) -> None:
    time.sleep(float(options.get("drains_for", 0)))
    if "buggy_stop" in options:
        raise KeyError("buffer")
    if "flushes_to" in options:
        time.sleep(0.1)
        call(options["flushes_to"])
    os._exit(0)


def abort_without(peer: str) -> None:
    connection = call(peer)
    connection.settimeout(None)
    try:
        connection.recv(1)
    finally:
        os.abort()


if "calls" in options:
    call(options["calls"])
    sys.exit()
signal.signal(signal.SIGTERM, stop)
is_restart = os.path.exists("started")
open("started", "w").close()
if "needs" in options:
    call(options["needs"])
if "reads" in options:
    with open(options["reads"]) as migrations:
        assert migrations.read() == "migrated\n"
if is_restart and "cannot_restart" in options:
    sys.exit("the data is unreadable")
if is_restart:
    time.sleep(float(options.get("recovers_in", 0)))
if "aborts_without" in options:
    threading.Thread(target=abort_without, args=[options["aborts_without"]], daemon=True).start()
while "worker" in options:
    time.sleep(60)
listener = socket.create_server(("", int(options.get("port", 7000))))
while True:
    threading.Thread(target=answer, args=[listener.accept()[0]], daemon=True).start()
