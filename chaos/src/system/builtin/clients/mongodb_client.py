"""A paxosctl client for MongoDB replica sets and mongos routers, on pymongo 4.2 or later.

Each register, set, log, counter or list is one document of the collection `data`, so every
operation outside a transaction is atomic. Keys and values are stored as JSON text, which
makes MongoDB compare them exactly as the checkers do.

The driver may retry a write. Its last exception therefore does not tell whether the write
happened, and outcomes are classified from all attempts, as command monitoring reports them.

The settings are the environment variables in SETTINGS.
"""

from __future__ import annotations

import argparse
import json
import os
import sys
import threading
import time
import traceback
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from typing import Any

import pymongo
from pymongo import MongoClient, ReadPreference, WriteConcern, monitoring
from pymongo.client_session import ClientSession
from pymongo.collection import Collection
from pymongo.errors import AutoReconnect, DuplicateKeyError, OperationFailure, PyMongoError
from pymongo.read_concern import ReadConcern

Document = dict[str, Any]

# Seconds for one operation, including retries. paxosctl gives up after 5 s.
OPERATION_TIMEOUT = 4.0
# Seconds between two queries of a probe.
POLL_INTERVAL = 0.1
MAX_VOTING_MEMBERS = 7
NOT_WRITABLE_PRIMARY = 10107
# WriteConflict and NoSuchTransaction.
ABORT_CODES = (112, 251)
DATABASE = os.environ.get("PAXOSCTL_DATABASE", "paxosctl")
COLLECTION = "data"
WORKLOADS = ("register", "set", "log", "counter", "list-append")

READ_PREFERENCES = {
    "primary": ReadPreference.PRIMARY,
    "primaryPreferred": ReadPreference.PRIMARY_PREFERRED,
    "secondary": ReadPreference.SECONDARY,
    "secondaryPreferred": ReadPreference.SECONDARY_PREFERRED,
    "nearest": ReadPreference.NEAREST,
}
BOOLEAN = ("true", "false")
PREFIX = "PYMONGO_"
# The allowed values of each variable, whose name begins with PREFIX.
SETTINGS = {
    "WRITE_CONCERN": ("majority", *map(str, range(1, 51))),
    "JOURNAL": BOOLEAN,
    "READ_CONCERN": ("linearizable", "majority", "snapshot", "local", "available"),
    "READ_PREFERENCE": tuple(READ_PREFERENCES),
    "CAUSAL_CONSISTENCY": BOOLEAN,
    "RETRY_WRITES": BOOLEAN,
    "RETRY_READS": BOOLEAN,
}


@dataclass(frozen=True)
class Settings:
    write_concern: WriteConcern
    read_concern: str
    read_preference: str
    causal_consistency: bool
    retry_writes: bool
    retry_reads: bool


def read_settings(workload: str) -> Settings:
    """Exits on an invalid setting: ignoring it would test something other than the plan says."""
    given = {
        name.removeprefix(PREFIX): value
        for name, value in os.environ.items()
        if name.startswith(PREFIX)
    }
    for name, value in given.items():
        if name not in SETTINGS:
            known = ", ".join(PREFIX + known for known in SETTINGS)
            sys.exit(f"unknown setting {PREFIX}{name}; the settings are {known}")
        if value not in SETTINGS[name]:
            allowed = ", ".join(SETTINGS[name])
            if name == "WRITE_CONCERN":
                allowed = "majority, or a number from 1 to 50"
            sys.exit(f"{PREFIX}{name} is {value!r}; the values are {allowed}")

    preference = given.get("READ_PREFERENCE", "primary")
    causal = given.get("CAUSAL_CONSISTENCY") == "true"
    # The levels that MongoDB accepts with the other settings, strongest first.
    levels: tuple[str, ...] = SETTINGS["READ_CONCERN"]
    if workload == "list-append":
        if preference != "primary":
            sys.exit(f"transactions need {PREFIX}READ_PREFERENCE=primary")
        levels = ("snapshot", "majority", "local")
    elif causal:
        levels = ("majority", "snapshot", "local")
    elif preference != "primary":
        levels = ("majority", "snapshot", "local", "available")
    level = given.get("READ_CONCERN", levels[0])
    if level not in levels:
        sys.exit(
            f"{PREFIX}READ_CONCERN is {level!r}; with this workload, read preference and "
            f"causal consistency, the values are {', '.join(levels)}"
        )

    w = given.get("WRITE_CONCERN", "majority")
    journal = given["JOURNAL"] == "true" if "JOURNAL" in given else None
    return Settings(
        write_concern=WriteConcern(w=int(w) if w.isdigit() else w, j=journal),
        read_concern=level,
        read_preference=preference,
        causal_consistency=causal,
        retry_writes=given.get("RETRY_WRITES") != "false",
        retry_reads=given.get("RETRY_READS") != "false",
    )


def connect(addresses: str, **options: Any) -> MongoClient[Document]:
    """Connects to a comma-separated list of addresses, with the description's login."""
    if os.environ.get("PAXOSCTL_TLS"):
        sys.exit("this client does not support `tls`")
    return MongoClient(
        addresses.split(","),
        username=os.environ.get("PAXOSCTL_USER"),
        password=os.environ.get("PAXOSCTL_PASSWORD"),
        heartbeatFrequencyMS=500,
        connectTimeoutMS=2000,
        **options,
    )


class Attempts(threading.local, monitoring.CommandListener):
    """The commands of the current thread's operation. The driver reports them on that thread."""

    WRITES = ("update", "commitTransaction")

    def __init__(self) -> None:
        self.reset()

    def reset(self) -> None:
        # Attempts to write that were sent, except for commits of aborted transactions.
        self.writes = 0
        # How many of those were answered with NotWritablePrimary.
        self.refusals = 0
        self.server: str | None = None

    def started(self, event: monitoring.CommandStartedEvent) -> None:
        # An update inside a transaction has no effect without the commit.
        is_buffered = event.command_name == "update" and "autocommit" in event.command
        self.is_write = event.command_name in self.WRITES and not is_buffered
        self.writes += self.is_write

    def succeeded(self, event: monitoring.CommandSucceededEvent) -> None:
        self.server = event.connection_id[0]

    def failed(self, event: monitoring.CommandFailedEvent) -> None:
        # A write concern error undoes nothing, whatever its code. For a commit, the driver
        # reports the inner error document as the failure, which has no `ok`.
        is_error_reply = event.failure.get("ok") == 0 and "writeConcernError" not in event.failure
        if not (self.is_write and is_error_reply):
            return
        if "TransientTransactionError" in event.failure.get("errorLabels", ()):
            self.writes -= 1
        elif event.failure.get("code") == NOT_WRITABLE_PRIMARY:
            self.refusals += 1


class Mismatch(Exception):
    """A compare-and-set found another value."""


def failure_class(error: PyMongoError) -> str:
    """The client protocol's `failure` for an error of the driver."""
    if isinstance(error, OperationFailure) and error.code in ABORT_CODES:
        return "aborted"
    # Its subclasses are timeouts, and the errors of a server that is not the primary.
    return "unreached" if type(error) is AutoReconnect else "error"


def encode(value: Any) -> str | None:
    return None if value is None else json.dumps(value, sort_keys=True)


class Client:
    """Performs the operations of one workload. Each thread has its own session."""

    def __init__(self, addresses: str, workload: str) -> None:
        self.workload = workload
        self.settings = settings = read_settings(workload)
        self.attempts = Attempts()
        self.thread = threading.local()
        self.driver = connect(
            addresses,
            retryWrites=settings.retry_writes,
            retryReads=settings.retry_reads,
            event_listeners=[self.attempts],
        )
        self.data = self.driver[DATABASE].get_collection(
            COLLECTION,
            write_concern=settings.write_concern,
            read_concern=ReadConcern(settings.read_concern),
            read_preference=READ_PREFERENCES[settings.read_preference],
        )

    def respond(self, request: Document) -> Document:
        """Performs an operation and classifies its outcome."""
        self.attempts.reset()
        response: Document
        try:
            with pymongo.timeout(OPERATION_TIMEOUT):
                value = self.perform(request["f"], request.get("key"), request.get("value"))
            response = {"type": "ok", "value": value}
        except Mismatch:
            # The last attempt changed nothing. MongoDB keeps no record of such an attempt, so
            # an earlier one may still take effect.
            outcome = "fail" if self.possible_writes() == 1 else "info"
            response = {"type": outcome, "error": "cas mismatch: the current value differs"}
            response["failure"] = "refused"
        except PyMongoError as error:
            outcome = "info" if self.possible_writes() else "fail"
            # The driver appends the whole reply, the topology or its timeouts to the message.
            message = str(error)
            for appendix in (", full error:", ", Timeout:", " (configured timeouts:"):
                message = message.partition(appendix)[0]
            response = {"type": outcome, "error": f"{type(error).__name__}: {message[:200]}"}
            response["failure"] = failure_class(error)
        if self.attempts.server is not None:
            response["server"] = self.attempts.server
        # The session continues across servers and errors, as the driver's session does.
        return {"id": request["id"], "session": threading.get_ident(), **response}

    def possible_writes(self) -> int:
        """The number of the operation's attempts that may have taken effect."""
        if self.driver.topology_description.topology_type_name.startswith("ReplicaSet"):
            return self.attempts.writes - self.attempts.refusals
        # A router retries by itself, so its refusal may follow an attempt that took effect.
        return self.attempts.writes

    def session(self) -> ClientSession:
        if not hasattr(self.thread, "session"):
            causal = self.settings.causal_consistency
            self.thread.session = self.driver.start_session(causal_consistency=causal)
        session: ClientSession = self.thread.session
        return session

    def perform(self, function: str, key: Any, value: Any) -> Any:
        if function == "txn":
            return self.transact(value)
        if function == "read":
            return self.read(self.data, key, self.session())
        if function == "write":
            self.update(key, {"$set": {"value": encode(value)}})
        elif function == "cas":
            self.compare_and_set(key, *value)
        elif function == "add" and self.workload == "counter":
            self.update(key, {"$inc": {"sum": value}})
        elif function == "add":
            self.update(key, {"$addToSet": {"elements": json.dumps(value)}})
        elif function == "remove":
            self.update(key, {"$pull": {"elements": json.dumps(value)}})
        elif function == "delete":
            # The document stays, so that a delete of an absent key is replicated too.
            self.update(key, {"$set": {"value": encode(None)}})
        elif function == "append":
            self.update(key, {"$push": {"elements": json.dumps(value)}})
        else:
            raise ValueError(f"unsupported operation {function!r}")
        return None

    def selector(self, key: Any) -> Document:
        return {"_id": f"{self.workload}/{json.dumps(key, sort_keys=True)}"}

    def read(self, data: Collection[Document], key: Any, session: ClientSession) -> Any:
        document = data.find_one(self.selector(key), session=session) or {}
        if self.workload == "register":
            return json.loads(document.get("value") or "null")
        if self.workload == "counter":
            return document.get("sum", 0)
        return [json.loads(element) for element in document.get("elements", ())]

    def update(
        self, key: Any, change: Document, condition: Document | None = None, *, upsert: bool = True
    ) -> bool:
        """Returns whether a document was written."""
        # An update that changes nothing is not replicated, so a deposed primary could
        # acknowledge it. The version makes every update a change.
        change = {**change, "$inc": {**change.get("$inc", {}), "version": 1}}
        selector = {**self.selector(key), **(condition or {})}
        result = self.data.update_one(selector, change, upsert=upsert, session=self.session())
        return result.matched_count > 0 or result.upserted_id is not None

    def compare_and_set(self, key: Any, old: Any, new: Any) -> None:
        change, condition = {"$set": {"value": encode(new)}}, {"value": encode(old)}
        try:
            if not self.update(key, change, condition, upsert=old is None):
                raise Mismatch
        except DuplicateKeyError:
            # The upsert found a document with another value.
            raise Mismatch from None

    def transact(self, steps: list[list[Any]]) -> list[list[Any]]:
        session = self.session()
        results = []
        with session.start_transaction(self.data.read_concern, self.data.write_concern):
            for function, key, value in steps:
                if function == "r":
                    results.append([function, key, self.read(self.data, key, session)])
                else:
                    self.perform(function, key, value)
                    results.append([function, key, value])
        return results


class FinalReader(Client):
    """Reads from one server whatever the read preference is, so that replicas are compared.

    Each read waits until the server has applied a barrier, a majority write that follows all
    acknowledged writes. A secondary that merely lags therefore returns no stale result.
    """

    def __init__(self, addresses: str, workload: str, own: str) -> None:
        super().__init__(addresses, workload)
        self.direct = connect(own, directConnection=True, event_listeners=[self.attempts])
        self.replica = self.direct[DATABASE].get_collection(
            COLLECTION, read_concern=ReadConcern("majority")
        )
        self.lock = threading.Lock()
        self.barrier: ClientSession | None = None

    def perform(self, function: str, key: Any, value: Any) -> Any:
        if function == "read":
            return self.read_replica(key)
        if function == "txn" and all(step[0] == "r" for step in value):
            # Secondaries run no transactions, and a snapshot session cannot wait for a barrier.
            self.read_replica(None)
            with self.direct.start_session(snapshot=True) as session:
                data = self.replica.with_options(read_concern=ReadConcern())
                return [["r", key, self.read(data, key, session)] for _, key, _ in value]
        return super().perform(function, key, value)

    def read_replica(self, key: Any) -> Any:
        barrier = self.write_barrier()
        with self.direct.start_session(causal_consistency=True) as session:
            if barrier.cluster_time and barrier.operation_time:
                session.advance_cluster_time(barrier.cluster_time)
                session.advance_operation_time(barrier.operation_time)
            return self.read(self.replica, key, session)

    def write_barrier(self) -> ClientSession:
        """Returns the session that wrote the barrier, which is written once."""
        with self.lock:
            if self.barrier is None:
                session = self.driver.start_session()
                data = self.data.with_options(write_concern=WriteConcern("majority"))
                try:
                    change = {"$inc": {"version": 1}}
                    data.update_one({"_id": "barrier"}, change, upsert=True, session=session)
                finally:
                    # The barrier is not an effect of the read.
                    self.attempts.reset()
                self.barrier = session
            return self.barrier


def serve(args: argparse.Namespace) -> None:
    """Perform the operations on standard input."""
    if args.own and args.own not in args.addresses.split(","):
        # A final read from a shard or a config server would report the other data as lost.
        sys.exit(f"{args.own} is not one of {args.addresses}; give its role `clients: false`")
    if args.own and os.environ.get("PAXOSCTL_FINAL_READS"):
        client: Client = FinalReader(args.addresses, args.workload, args.own)
    else:
        client = Client(args.addresses, args.workload)
    output = threading.Lock()

    def respond(line: str) -> None:
        try:
            response = json.dumps(client.respond(json.loads(line)))
        except Exception:  # noqa: BLE001
            # The pool would swallow the exception. After an exit, paxosctl reports it.
            traceback.print_exc()
            os._exit(1)
        with output:
            print(response, flush=True)

    print(json.dumps({"type": "ready", "concurrency": args.concurrency}), flush=True)
    with ThreadPoolExecutor(args.concurrency) as pool:
        for line in sys.stdin:
            pool.submit(respond, line)


def ready(args: argparse.Namespace) -> None:
    """Exit with 0 if a server is a primary, a secondary, a router, or not yet in a replica set."""
    server = connect(args.addresses, directConnection=True, timeoutMS=2000)
    # Polling here is cheaper than starting Python again.
    for _ in range(10):
        hello = server.admin.command("hello")
        if hello["isWritablePrimary"] or hello.get("secondary"):
            return
        if "setName" not in hello and server.local.system.replset.find_one() is None:
            return
        time.sleep(POLL_INTERVAL)
    sys.exit("the server is neither a primary nor a secondary")


def initiate(args: argparse.Namespace) -> None:
    """Form a replica set, and exit with 0 once it has a primary and only secondaries besides."""
    hosts = args.addresses.split(",")
    admin = connect(hosts[0], directConnection=True, timeoutMS=30_000).admin
    if "setName" not in admin.command("hello"):
        options = admin.command("getCmdLineOpts")["parsed"]
        replication = options.get("replication", {})
        members: list[Document] = [{"_id": i, "host": host} for i, host in enumerate(hosts)]
        for member in members[MAX_VOTING_MEMBERS:]:
            member.update(votes=0, priority=0)
        config = {
            "_id": replication.get("replSet") or replication.get("replSetName"),
            "configsvr": options.get("sharding", {}).get("clusterRole") == "configsvr",
            "members": members,
            "settings": {
                "electionTimeoutMillis": args.election_timeout_ms,
                "heartbeatIntervalMillis": 500,
            },
        }
        admin.command("replSetInitiate", config)
    expected = ["PRIMARY"] + ["SECONDARY"] * (len(hosts) - 1)
    for _ in range(100):
        status = admin.command("replSetGetStatus")
        states = sorted(member["stateStr"] for member in status["members"])
        # A new primary accepts writes only after it has caught up.
        if states == expected and status["optimes"]["lastCommittedOpTime"]["t"] == status["term"]:
            return
        time.sleep(POLL_INTERVAL)
    sys.exit(f"the members are {', '.join(states)}")


def shard(args: argparse.Namespace) -> None:
    """Add shards through a router, and spread the client's documents over them."""
    admin = connect(args.addresses, timeoutMS=60_000).admin
    # A list placeholder is one argument, with spaces between its entries.
    for replica_set in " ".join(args.shards).split():
        admin.command("addShard", replica_set)
    admin.command("enableSharding", DATABASE)
    admin.command("shardCollection", f"{DATABASE}.{COLLECTION}", key={"_id": "hashed"})


def leader(args: argparse.Namespace) -> None:
    """Print the primary of a replica set, and then each change."""
    driver = connect(args.addresses, connect=True)
    last = None
    while True:
        # Of two servers that claim to be the primary, the driver believes the later term.
        servers = driver.topology_description.server_descriptions().values()
        primaries = (it.address[0] for it in servers if it.server_type_name == "RSPrimary")
        primary = next(primaries, None)
        if primary != last:
            print(primary or "no primary", flush=True)
            if args.once:
                return
            last = primary
        time.sleep(POLL_INTERVAL)


def stepdown(args: argparse.Namespace) -> None:
    """Make the primary hand over to a secondary that has caught up."""
    admin = connect(args.addresses, directConnection=True, timeoutMS=10_000).admin
    admin.command("replSetStepDown", 3, secondaryCatchUpPeriodSecs=2)


def compact(args: argparse.Namespace) -> None:
    """Rewrite the client's collection on a secondary."""
    server = connect(args.addresses, directConnection=True, timeoutMS=20_000)
    server[DATABASE].command("compact", COLLECTION)


def main() -> None:
    parser = argparse.ArgumentParser(description="A paxosctl client for MongoDB.")
    commands = parser.add_subparsers(required=True, metavar="COMMAND")
    parsers = {}
    for command in (serve, ready, initiate, shard, leader, stepdown, compact):
        parsers[command] = sub = commands.add_parser(command.__name__, help=command.__doc__)
        sub.add_argument("addresses", help="HOST:PORT, or several separated by commas")
        sub.set_defaults(command=command)
    parsers[serve].add_argument("--workload", choices=WORKLOADS, default="register")
    parsers[serve].add_argument("--concurrency", type=int, default=1)
    parsers[serve].add_argument("--own", help="the server that answers final reads")
    parsers[initiate].add_argument("--election-timeout-ms", type=int, default=3000)
    parsers[leader].add_argument("--once", action="store_true", help="exit after one primary")
    parsers[shard].add_argument("shards", nargs="+", metavar="NAME/HOST:PORT,...")
    args = parser.parse_args()
    try:
        args.command(args)
    except PyMongoError as error:
        sys.exit(f"{type(error).__name__}: {error}")


if __name__ == "__main__":
    main()
