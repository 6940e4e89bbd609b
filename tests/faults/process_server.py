"""A durable set over HTTP. Each argument names a function of this file, which runs in a thread of its own."""
import ctypes
import json
import os
import signal
import socket
import sys
import threading
import time
from http.server import BaseHTTPRequestHandler, HTTPServer

is_restart = os.path.exists("log")
log = os.open("log", os.O_WRONLY | os.O_APPEND | os.O_CREAT | os.O_SYNC)
with open("log") as lines:
    elements = [int(line) for line in lines]
is_serving = threading.Event()


def segfault(*_):
    ctypes.string_at(0)


def panic_like_go(*_):
    time.sleep(0.05)
    print("panic: closed\n\ngoroutine 1 [running]:\nmain.main()", flush=True)
    os._exit(2)


def in_child(work, stop=None):
    if (pid := os.fork()) == 0:
        work()
        os._exit(3)
    if stop:
        os.kill(pid, stop)
    os.waitpid(pid, 0)


def crashing_child():
    is_serving.wait()
    in_child(segfault)


def harmless_children():
    is_serving.wait()
    in_child(lambda: None)
    in_child(signal.pause, stop=signal.SIGABRT)


def late_crash():
    if not is_restart:
        time.sleep(7)
        segfault()


def late_damage_report():
    if not is_restart:
        time.sleep(7)
        print("checksum mismatch in the log", flush=True)
        os.abort()


def watch_peer():
    """On s2, reports the end of an idle connection to s1."""
    if socket.gethostname() == "s1":
        connection = socket.create_server(("", 8401)).accept()[0]
    else:
        is_serving.wait()
        connection = socket.create_connection(("s1", 8401))
    connection.recv(1)
    print("peer closed", flush=True)


def report_freezes():
    while True:
        before = time.monotonic()
        time.sleep(0.05)
        if time.monotonic() - before > 0.5:
            print("was frozen", flush=True)


class Handler(BaseHTTPRequestHandler):
    def log_message(self, *_):
        pass

    def do_POST(self):
        is_serving.set()
        status, body = 200, self.rfile.read(int(self.headers.get("Content-Length", 0)))
        if self.path == "/add":
            try:
                os.write(log, body + b"\n")
                elements.append(int(body))
            except OSError:
                status = 500
        answer = json.dumps(elements).encode()
        self.send_response(status)
        self.send_header("Content-Length", str(len(answer)))
        self.end_headers()
        self.wfile.write(answer)


if sys.argv[1:] == ["warden"]:
    in_child(report_freezes)
# A feature probe, before the server is ready.
in_child(segfault)
for name in sys.argv[1:]:
    if name == "abort_at_stop":
        signal.signal(signal.SIGTERM, lambda *_: os.abort())
    elif name == "raise_at_stop":
        signal.signal(signal.SIGTERM, lambda *_: {}["state"])
    elif name == "panic_at_stop":
        signal.signal(signal.SIGTERM, panic_like_go)
    elif name == "abort_without_s2":
        is_first = socket.gethostname() == "s2"
        signal.signal(signal.SIGTERM, lambda *_: os._exit(0) if is_first else os.abort())
    elif name == "interrupt_at_stop":
        signal.signal(signal.SIGTERM, signal.default_int_handler)
    else:
        threading.Thread(target=globals()[name], daemon=True).start()
HTTPServer(("", 8400), Handler).serve_forever()
