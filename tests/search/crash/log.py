"""A set behind a write-ahead log, which is right, or wrong as the arguments say."""
import json, os, signal, sys

FAULTS = sys.argv[1:]
ROOM = 16 << 10  # of a log, which is there before anything is written to it
EVERY = 4  # so many elements are in a log until there is a checkpoint


def sync(path):
    file = os.open(path, os.O_RDONLY)
    os.fsync(file)
    os.close(file)


def new_log(number):
    log = open(f"log.{number}", "w+b")
    log.write(bytes(ROOM))
    log.flush()
    os.fsync(log.fileno())
    log.seek(0)
    return log


def checkpoint(number, elements):
    with open("checkpoint.new", "w") as file:
        json.dump([number, elements], file)
    if "wrong-order" in FAULTS:
        os.rename("checkpoint.new", "checkpoint")
        sync("checkpoint")
    else:
        sync("checkpoint.new")
        os.rename("checkpoint.new", "checkpoint")
    if "no-sync-of-the-directory" not in FAULTS:
        sync(".")


if os.path.exists("checkpoint"):
    number, elements = json.load(open("checkpoint"))
    log = open(f"log.{number}", "r+b")
    lines = log.read().split(b"\n")[:-1]
    elements += [int(line) for line in lines]
    log.seek(sum(len(line) + 1 for line in lines))
    if "no-sync" not in FAULTS:
        # It may have been killed between a write and its sync, and what is read must stay.
        os.fdatasync(log.fileno())
else:
    number, elements, lines = 0, [], []
    log = new_log(0)
    checkpoint(0, [])
count = len(lines)

print('{"type": "ready"}', flush=True)
for line in sys.stdin:
    asked = json.loads(line)
    answer = {"id": asked["id"], "type": "ok"}
    if asked["f"] == "add":
        elements.append(asked["value"])
        log.write(b"%d\n" % asked["value"])
        log.flush()
        if "no-sync" not in FAULTS:
            os.fdatasync(log.fileno())
        count += 1
        if count == EVERY:
            number, count = number + 1, 0
            log = new_log(number)
            if "removes-first" in FAULTS:
                os.remove(f"log.{number - 1}")
                checkpoint(number, elements)
            else:
                checkpoint(number, elements)
                os.remove(f"log.{number - 1}")
    else:
        if "dies-of-a-leftover" in FAULTS and os.path.exists("checkpoint.new"):
            os.kill(os.getpid(), signal.SIGKILL)
        answer["value"] = elements
    print(json.dumps(answer), flush=True)
