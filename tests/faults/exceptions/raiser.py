"""Usage: raiser.py uncaught|handled PLACE...

Raises an exception in each place, and then prints `standing by`.
"""

import asyncio
import logging
import multiprocessing
import socket
import socketserver
import subprocess
import sys
import threading
import time
import urllib.error
import urllib.request
import wsgiref.simple_server
from collections.abc import Callable
from contextlib import suppress

MODE = sys.argv[1]


def fail(place: str) -> None:
    try:
        try:
            raise OSError("a cause")
        except OSError as cause:
            raise ValueError(f"broken {place}") from cause
    except ValueError:
        if MODE == "uncaught":
            raise
        logging.getLogger().exception("handled")


def in_thread(target: Callable[[], object]) -> threading.Thread:
    thread = threading.Thread(target=target)
    thread.start()
    return thread


async def fail_later(place: str) -> None:
    fail(place)


async def group() -> None:
    async with asyncio.TaskGroup() as tasks:
        for _ in range(6):
            tasks.create_task(fail_later("group"))


async def task() -> None:
    await asyncio.wait([asyncio.create_task(fail_later("task"))])


async def request(server: asyncio.Server) -> None:
    reader, writer = await asyncio.open_connection(*server.sockets[0].getsockname())
    writer.write(b"request")
    with suppress(ConnectionError):
        await reader.read()
    writer.close()


async def stream() -> None:
    async def serve(_: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        fail("stream")
        raise ConnectionResetError("the client has gone")

    await request(await asyncio.start_server(serve, "127.0.0.1", 0))


async def protocol() -> None:
    class Protocol(asyncio.Protocol):
        def connection_made(self, transport: asyncio.BaseTransport) -> None:
            self.transport = transport

        def data_received(self, data: bytes) -> None:
            fail("protocol")
            self.transport.close()

    await request(await asyncio.get_running_loop().create_server(Protocol, "127.0.0.1", 0))


def handler() -> None:
    class Handler(socketserver.BaseRequestHandler):
        def handle(self) -> None:
            fail("handler")
            raise BrokenPipeError("the client has gone")

    with (
        socketserver.TCPServer(("127.0.0.1", 0), Handler) as server,
        socket.create_connection(server.socket.getsockname()),
    ):
        server.handle_request()


def wsgi() -> None:
    def application(_: object, start_response: Callable[..., object]) -> list[bytes]:
        fail("wsgi")
        start_response("200 OK", [])
        return []

    with wsgiref.simple_server.make_server("127.0.0.1", 0, application) as server:
        thread = in_thread(server.handle_request)
        with suppress(urllib.error.HTTPError):
            urllib.request.urlopen(f"http://127.0.0.1:{server.server_port}").close()
        thread.join()


def process() -> None:
    child = multiprocessing.get_context("fork").Process(target=fail, args=["process"])
    child.start()
    child.join()


def child() -> None:
    subprocess.run([sys.executable, __file__, MODE, "in-child"], check=False)
    # An exit code alone shows no exception, and does not explain the traceback of another program.
    subprocess.run([sys.executable, "-c", "raise SystemExit(1)"], check=False)


PLACES: dict[str, Callable[[], object]] = {
    "main": lambda: fail("main"),
    "group": lambda: asyncio.run(group()),
    "thread": lambda: in_thread(lambda: fail("thread")).join(),
    "task": lambda: asyncio.run(task()),
    "stream": lambda: asyncio.run(stream()),
    "protocol": lambda: asyncio.run(protocol()),
    "handler": handler,
    "wsgi": wsgi,
    "process": process,
    "child": child,
    "in-child": lambda: fail("child"),
}

if MODE == "handled":
    try:
        raise KeyError("at the top level")
    except KeyError:
        logging.getLogger().exception("handled")
for name in sys.argv[2:]:
    PLACES[name]()
if "in-child" not in sys.argv:
    print("standing by", flush=True)
    time.sleep(600)
