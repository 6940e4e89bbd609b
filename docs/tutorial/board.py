"""A replicated, append-only list of messages, with one deliberate bug; see tutorial.md.

The protocol is a simplified Raft. A server applies an entry as soon as it has synced it, and
clients see only the committed prefix of the list. A follower that cannot continue from the
leader's recent entries, because it lags or has diverged, receives a snapshot.
"""

import argparse
import json
import os
import random
import threading
import time
import zlib
from contextlib import closing, suppress
from http.client import HTTPConnection, HTTPException
from http.server import BaseHTTPRequestHandler
from pathlib import Path
from socketserver import ThreadingTCPServer
from typing import Any

# In seconds.
HEARTBEAT = 0.1
ELECTION_TIMEOUT = 0.4
REQUEST_TIMEOUT = 1.0

Json = dict[str, Any]
# [term, index]. Servers at the same position have applied the same entries.
Position = list[int]


class Store:
    """The durable state: one file with a snapshot, followed by the log of later entries."""

    def __init__(self, path: Path, snapshot_every: int) -> None:
        self.path = path
        self.snapshot_every = snapshot_every
        self.term = 0
        self.position: Position = [0, 0]
        self.messages: list[Any] = []
        self.recent: list[Json] = []
        if path.exists():
            snapshot, *entries = read_records(path)
            self.term = snapshot["term"]
            self.restore(snapshot)
            for entry in entries:
                self.apply(entry)
        # Drops a torn tail, and syncs what a killed process left in the page cache.
        self.save()

    def snapshot(self) -> Json:
        return {"term": self.term, "position": self.position, "messages": list(self.messages)}

    def restore(self, snapshot: Json) -> None:
        self.position = snapshot["position"]
        self.messages += snapshot["messages"]
        self.recent = []

    def apply(self, entry: Json) -> None:
        self.position = entry["position"]
        self.messages += entry["messages"]
        self.recent.append(entry)
        del self.recent[: -self.snapshot_every]

    def append(self, entries: list[Json]) -> None:
        write_records(self.path, "ab", entries)
        for entry in entries:
            self.apply(entry)
        if any(entry["position"][1] % self.snapshot_every == 0 for entry in entries):
            self.save()

    def save(self) -> None:
        """Atomically replaces the file with a snapshot."""
        temporary = self.path.with_suffix(".tmp")
        write_records(temporary, "wb", [self.snapshot()])
        temporary.replace(self.path)
        directory = os.open(self.path.parent, os.O_RDONLY)
        os.fsync(directory)
        os.close(directory)

    def changes_since(self, position: Position) -> Json:
        if position == self.position:
            return {}
        for index, entry in enumerate(self.recent):
            if entry["previous"] == position:
                return {"entries": self.recent[index:]}
        return {"snapshot": self.snapshot()}


def write_records(path: Path, mode: str, records: list[Json]) -> None:
    try:
        with path.open(mode) as file:
            for record in records:
                data = json.dumps(record).encode()
                file.write(b"%08x %s\n" % (zlib.crc32(data), data))
            file.flush()
            os.fsync(file.fileno())
    except OSError as error:
        # Recovery would drop every record that follows a partial write.
        print(f"cannot write {path}: {error}", flush=True)
        os._exit(1)


def read_records(path: Path) -> list[Json]:
    """Returns the records before the first bad checksum."""
    records = []
    for line in path.read_bytes().splitlines():
        checksum, _, data = line.partition(b" ")
        if not data or checksum != b"%08x" % zlib.crc32(data):
            break
        records.append(json.loads(data))
    return records


class Node:
    """Elections and replication. `lock` guards all state, and is released for network calls."""

    def __init__(self, address: str, peers: list[str], store: Store) -> None:
        self.address = address
        self.peers = peers
        self.majority = (len(peers) + 1) // 2 + 1
        self.store = store
        self.lock = threading.Condition()
        # The next three fields describe the current term.
        self.leader = ""
        self.votes: set[str] = set()
        self.synced: dict[str, Position] = {}
        self.postpone_election()

    def postpone_election(self) -> None:
        self.election_at = time.monotonic() + ELECTION_TIMEOUT * random.uniform(1, 2)

    def observe_term(self, term: int) -> None:
        if term > self.store.term:
            self.leader, self.votes, self.synced = "", set(), {}
            self.store.term = term
            self.store.save()
            self.lock.notify_all()

    def run_elections(self) -> None:
        while True:
            time.sleep(max(0, self.election_at - time.monotonic()))
            with self.lock:
                if time.monotonic() >= self.election_at:
                    if self.leader != self.address:
                        self.observe_term(self.store.term + 1)
                        self.count_vote(self.address)
                    self.postpone_election()

    def count_vote(self, voter: str) -> None:
        self.votes.add(voter)
        if not self.leader and len(self.votes) >= self.majority:
            self.leader = self.address
            print(f"became leader in term {self.store.term}", flush=True)
            # The empty entry puts the leader's position above those of all earlier terms.
            self.propose([])

    def propose(self, messages: list[Any]) -> None:
        previous = self.store.position
        position = [self.store.term, previous[1] + 1]
        self.store.append([{"previous": previous, "position": position, "messages": messages}])
        self.lock.notify_all()

    def run_peer(self, peer: str) -> None:
        """Sends a candidate's vote requests, and a leader's changes and heartbeats."""
        store = self.store
        while True:
            with self.lock:
                if self.leader != self.address or self.synced.get(peer) == store.position:
                    self.lock.wait(HEARTBEAT)
                request: Json = {
                    "term": store.term,
                    "from": self.address,
                    "position": store.position,
                }
                if self.leader == self.address:
                    path = "/replicate"
                    request |= store.changes_since(self.synced.get(peer, store.position))
                elif self.votes and not self.leader:
                    path = "/vote"
                else:
                    continue
            try:
                reply = call(peer, path, request)
            except (OSError, HTTPException):
                time.sleep(HEARTBEAT)
                continue
            with self.lock:
                self.observe_term(reply["term"])
                if store.term != request["term"]:
                    continue
                if reply.get("granted"):
                    self.count_vote(peer)
                elif path == "/replicate" and self.synced.get(peer) != reply["position"]:
                    self.synced[peer] = reply["position"]
                    self.lock.notify_all()

    def vote(self, request: Json) -> Json:
        store = self.store
        with self.lock:
            # A server votes only as it enters a term, and therefore at most once per term.
            granted = request["term"] > store.term and request["position"] >= store.position
            self.observe_term(request["term"])
            if granted:
                self.postpone_election()
            return {"term": store.term, "granted": granted}

    def replicate(self, request: Json) -> Json:
        store = self.store
        with self.lock:
            self.observe_term(request["term"])
            if request["term"] == store.term:
                self.leader = request["from"]
                entries, snapshot = request.get("entries"), request.get("snapshot")
                if entries and entries[0]["previous"] == store.position:
                    store.append(entries)
                elif snapshot and snapshot["position"] > store.position:
                    store.restore(snapshot)
                    store.save()
                    print(f"installed snapshot at index {store.position[1]}", flush=True)
                self.postpone_election()
                self.lock.notify_all()
            return {"term": store.term, "position": store.position}

    def commit(self, messages: list[Any]) -> Json:
        """Appends an entry on the leader, and waits until a majority has synced it."""
        with self.lock:
            if self.leader != self.address:
                raise ConnectionError("not the leader")
            self.propose(messages)
            # A new term replaces `self.synced`, so only this term's replies count.
            position, length, synced = self.store.position, len(self.store.messages), self.synced

            def is_committed() -> bool:
                return 1 + sum(other >= position for other in synced.values()) >= self.majority

            if not self.lock.wait_for(is_committed, REQUEST_TIMEOUT):
                raise TimeoutError("no majority")
            return {"position": position, "length": length}

    def submit(self, messages: list[Any]) -> Json:
        with self.lock:
            leader = self.lock.wait_for(lambda: self.leader, REQUEST_TIMEOUT)
        if leader and leader != self.address:
            try:
                return call(leader, "/commit", messages)
            except OSError:
                time.sleep(HEARTBEAT)  # Slows the clients down until the next election.
                raise
        return self.commit(messages)

    def read(self) -> list[Any]:
        """Commits an empty entry, and returns the local messages that precede it."""
        store, entry = self.store, self.submit([])
        with self.lock:
            if self.lock.wait_for(lambda: store.position >= entry["position"], REQUEST_TIMEOUT):
                return store.messages[: entry["length"]]
        raise TimeoutError("this server lags")


def call(peer: str, path: str, request: Any) -> Json:
    with closing(HTTPConnection(peer, timeout=REQUEST_TIMEOUT)) as connection:
        connection.request("POST", path, json.dumps(request))
        response = connection.getresponse()
        # A peer that dies while it sends the headers leaves an empty body.
        body = response.read()
        if response.status != 200 or not body:
            raise ConnectionError(body.decode())
        return dict(json.loads(body))


class Handler(BaseHTTPRequestHandler):
    node: Node
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True
    # Without a limit on concurrent client requests, a heavy load starves the heartbeats.
    slots = threading.Semaphore(4)

    def serve_client(self, body: bytes) -> tuple[int, str]:
        if not self.slots.acquire(timeout=REQUEST_TIMEOUT):
            return 429, "too many requests"
        try:
            if self.command == "GET":
                return 200, json.dumps(self.node.read())
            return 200, json.dumps(self.node.submit([json.loads(body)]))
        finally:
            self.slots.release()

    def route(self, body: bytes) -> tuple[int, str]:
        node = self.node
        match self.command, self.path:
            case _, "/messages":
                return self.serve_client(body)
            case "GET", "/leader":
                return 200 if node.leader else 503, node.leader
            case "GET", "/dump":
                return 200, json.dumps(node.store.messages)
            case "POST", "/vote":
                return 200, json.dumps(node.vote(json.loads(body)))
            case "POST", "/replicate":
                return 200, json.dumps(node.replicate(json.loads(body)))
            case "POST", "/commit":
                return 200, json.dumps(node.commit(json.loads(body)))
        return 404, "no such path"

    def respond(self) -> None:
        length = int(self.headers.get("Content-Length") or 0)
        body = self.rfile.read(length)
        if len(body) < length:
            return
        try:
            status, text = self.route(body)
        except json.JSONDecodeError as error:
            status, text = 400, str(error)
        except (OSError, HTTPException) as error:
            status, text = 503, str(error)
        self.send_response_only(status)
        self.send_header("Content-Length", str(len(text.encode())))
        self.end_headers()
        self.wfile.write(text.encode())

    do_GET = do_POST = respond

    def handle(self) -> None:
        with suppress(ConnectionError):
            super().handle()


class Server(ThreadingTCPServer):
    allow_reuse_address = True
    daemon_threads = True
    request_queue_size = 128


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--listen", required=True, metavar="IP:PORT")
    parser.add_argument("--members", required=True, metavar="IP:PORT,...")
    parser.add_argument("--data", required=True, type=Path)
    parser.add_argument("--snapshot-every", type=int, default=10_000, metavar="ENTRIES")
    args = parser.parse_args()

    peers = [member for member in args.members.split(",") if member != args.listen]
    store = Store(args.data / "board.db", args.snapshot_every)
    node = Handler.node = Node(args.listen, peers, store)
    ip, port = args.listen.split(":")
    server = Server((ip, int(port)), Handler)
    threading.Thread(target=node.run_elections, daemon=True).start()
    for peer in peers:
        threading.Thread(target=node.run_peer, args=[peer], daemon=True).start()
    server.serve_forever()


if __name__ == "__main__":
    main()
