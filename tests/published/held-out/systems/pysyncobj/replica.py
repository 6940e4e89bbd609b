"""A journaled, replicated set that speaks the client protocol on its standard streams.

Usage: replica.py ADDRESS PEER,PEER...
"""

import json
import sys
import threading
from functools import partial
from pathlib import Path

from pysyncobj import SyncObj, SyncObjConf, replicated


class ReplicatedSet(SyncObj):
    def __init__(self, address, peers):
        conf = SyncObjConf(journalFile="journal", fullDumpFile="dump", connectionRetryTime=0.5)
        conf.autoTick = False
        super().__init__(address, peers, conf)
        self.elements = []

    @replicated
    def add(self, element):
        self.elements.append(element)

    @replicated
    def read(self, _):
        return list(self.elements)


def respond(request_id, value, error):
    outcome = {"type": "info", "error": f"reason {error}"} if error else {"type": "ok"}
    print(json.dumps({"id": request_id, "value": value, **outcome}), flush=True)


def serve(replica):
    print(json.dumps({"type": "ready"}), flush=True)
    for request in map(json.loads, sys.stdin):
        operation = getattr(replica, request["f"])
        operation(request.get("value"), callback=partial(respond, request["id"]))


def main():
    replica = ReplicatedSet(sys.argv[1], sys.argv[2].split(","))
    threading.Thread(target=serve, args=[replica], daemon=True).start()
    reported = None
    while True:
        replica.doTick(0.05)
        # The readiness and leader probes read this file.
        leader = str(replica.getStatus()["leader"] or "")
        if leader != reported:
            Path("leader").write_text(leader)
            reported = leader


if __name__ == "__main__":
    main()
