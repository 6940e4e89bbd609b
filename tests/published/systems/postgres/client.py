"""A list-append client that creates each row with its first append, as Jepsen's does.

Usage: client.py HOST:PORT CONCURRENCY
"""

import json
import sys
import threading
from concurrent.futures import ThreadPoolExecutor

import psycopg2
from psycopg2.extensions import TransactionRollbackError

READ = "select items from lists where key = %s"
APPEND = """insert into lists values (%s, array[%s])
            on conflict (key) do update set items = lists.items || excluded.items"""

local = threading.local()
output = threading.Lock()


def connection():
    if not hasattr(local, "connection") or local.connection.closed:
        local.connection = psycopg2.connect(f"postgresql://postgres@{sys.argv[1]}")
        local.connection.set_session(isolation_level="serializable")
    return local.connection


def execute(cursor, function, key, value):
    if function == "append":
        cursor.execute(APPEND, (json.dumps(key), json.dumps(value)))
    else:
        cursor.execute(READ, (json.dumps(key),))
        row = cursor.fetchone()
        value = [json.loads(item) for item in row[0]] if row else []
    return [function, key, value]


def transact(steps):
    committing = False
    try:
        with connection() as transaction, transaction.cursor() as cursor:
            results = [execute(cursor, *step) for step in steps]
            committing = True
    except psycopg2.Error as error:
        unknown = committing and not isinstance(error, TransactionRollbackError)
        return {"type": "info" if unknown else "fail", "error": str(error).partition("\n")[0]}
    return {"type": "ok", "value": results}


def respond(request):
    response = {"id": request["id"], **transact(request["value"])}
    with output:
        print(json.dumps(response), flush=True)


def main():
    concurrency = int(sys.argv[2])
    print(json.dumps({"type": "ready", "concurrency": concurrency}), flush=True)
    with ThreadPoolExecutor(concurrency) as pool:
        for line in sys.stdin:
            pool.submit(respond, json.loads(line))


if __name__ == "__main__":
    main()
