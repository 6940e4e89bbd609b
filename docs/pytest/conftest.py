import json
import os
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import pytest


class Cluster:
    def __init__(self, directory: Path) -> None:
        self.directory = directory

    def run(self, *args: str, stdin: str = "") -> str:
        command = ["paxosctl", *args]
        return subprocess.check_output(command, cwd=self.directory, input=stdin, text=True)

    def json(self, *args: str) -> Any:
        return json.loads(self.run(*args, "--json"))

    @contextmanager
    def fault(self, *args: str) -> Iterator[list[str]]:
        fault = self.json(*args)
        try:
            yield fault["targets"]
        finally:
            self.run("heal", "--id", fault["id"])


@pytest.fixture
def cluster(tmp_path: Path) -> Iterator[Cluster]:
    cluster = Cluster(tmp_path)
    cluster.run("up", "-d", "--servers", "5", "--owner", str(os.getpid()))
    yield cluster
    cluster.run("down")
