"""A store with a change feed: `feed.py serve HOST [BUG]`, and `feed.py client HOST`."""

import json
import socket
import sys

role, host, *bugs = sys.argv[1:]
log = []
reads = 0
positions = {}


def deliver(watch):
    if "stalls" in bugs and len(log) > 20:
        return {"events": []}
    start = positions.get(watch.get("id"), watch["from"])
    if "id" in watch:
        positions[watch["id"]] = max(start, 10 * len(log) + 1)
    events = [e for e in log if e[0] >= start and watch.get("key") in (None, e[1])]
    return {"events": [e for e in events if e[2] is not None or "drops-deletions" not in bugs]}


def perform(request):
    global reads
    if request["f"] == "send":
        log.append([10 * len(log) + 10, request["key"], request.get("value")])
        return log[-1][0]
    if request["f"] == "poll":
        return [deliver(watch) for watch in request["value"]["watches"]]
    reads += 1
    # The first read lags.
    applied = log if reads > 1 else log[:-1]
    latest = {event[1]: event for event in applied}.values()
    return {"revision": 10 * len(applied), "events": [e for e in latest if e[2] is not None]}


if role == "serve":
    listener = socket.create_server((host, 7000))
    while True:
        with listener.accept()[0] as peer:
            if line := peer.makefile().readline():
                request = json.loads(line)
                response = {"id": request["id"], "type": "ok", "value": perform(request)}
                peer.sendall(json.dumps(response).encode())
else:
    print('{"type":"ready"}', flush=True)
    for line in sys.stdin:
        with socket.create_connection((host, 7000)) as peer:
            peer.sendall(line.encode())
            print(peer.makefile().read(), flush=True)
