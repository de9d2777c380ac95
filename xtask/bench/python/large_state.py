"""Measures memory and responsiveness of nodes with a large state: `large_state.py QUORATED`.

Three processes hold 1,000,000 keys with values of 256 bytes. In each phase, their `/livez` is
probed every 3 ms. Needs Linux.
"""

import contextlib
import http.client
import json
import random
import shutil
import socket
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

KEYS, VALUE, BATCH = 1_000_000, "v" * 256, 100
PATIENCE_SECONDS = 300


def free_port() -> int:
    with socket.create_server(("127.0.0.1", 0)) as listener:
        return int(listener.getsockname()[1])


class Node:
    def __init__(self, directory: Path, port: int, ports: list[int]) -> None:
        self.directory, self.api = directory, free_port()
        self.command = [sys.argv[1], "--node-id", directory.name, "--data-dir", str(directory)]
        self.command += ["--bind", f"127.0.0.1:{port}", "--api-bind", f"127.0.0.1:{self.api}"]
        self.command += ["--seeds", ",".join(f"127.0.0.1:{seed}" for seed in ports)]
        self.start()

    def start(self) -> None:
        self.process = subprocess.Popen(self.command, stderr=subprocess.DEVNULL)

    def kill(self) -> None:
        self.process.kill()
        self.process.wait()

    def call(self, method: str, path: str, body: object = None) -> Any:
        connection = http.client.HTTPConnection("127.0.0.1", self.api, timeout=PATIENCE_SECONDS)
        with contextlib.closing(connection):
            text = None if body is None else json.dumps(body)
            connection.request(method, path, text, {"content-type": "application/json"})
            response = connection.getresponse()
            if response.status != 200:
                raise ConnectionError(f"{path}: {response.status} {response.read()!r}")
            return response.read()

    def wait_for(self, path: str) -> None:
        end = time.monotonic() + PATIENCE_SECONDS
        while time.monotonic() < end:
            with contextlib.suppress(ConnectionError):
                self.call("GET", path)
                return
            time.sleep(0.1)
        sys.exit(f"{self.directory.name} does not answer {path}")

    def write(self, keys: list[int]) -> None:
        for at in range(0, len(keys), BATCH):
            sets = [{"key": f"bench-{key:08}", "value": VALUE} for key in keys[at : at + BATCH]]
            self.call("POST", "/v1/txn", {"then": [{"set": one} for one in sets]})

    def mib(self, field: str) -> int:
        status = Path(f"/proc/{self.process.pid}/status").read_text()
        return int(status.split(field)[1].split()[0]) // 1024


@contextlib.contextmanager
def phase(name: str, nodes: list[Node]) -> Iterator[None]:
    done, waits = threading.Event(), [0.0]

    def probe(node: Node) -> None:
        while not done.wait(0.003):
            begun = time.monotonic()
            # A node that starts has no port at first.
            with contextlib.suppress(ConnectionError):
                node.call("GET", "/livez")
                waits.append(time.monotonic() - begun)

    for node in nodes:
        # Resets the peak.
        Path(f"/proc/{node.process.pid}/clear_refs").write_text("5")
        threading.Thread(target=probe, args=(node,), daemon=True).start()
    yield
    # Snapshots are completed in the background.
    time.sleep(15)
    done.set()
    peak, after = (max(node.mib(field) for node in nodes) for field in ("VmHWM:", "VmRSS:"))
    print(f"| {name} | {peak} MiB | {after} MiB | {max(waits) * 1e3:.0f} ms |", flush=True)


def main() -> None:
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    with contextlib.ExitStack() as stack:
        root = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        ports, nodes = [free_port() for _ in range(3)], []
        for number, port in enumerate(ports):
            nodes.append(Node(root / f"n{number}", port, ports))
            stack.callback(nodes[-1].kill)
        first, _, last = nodes
        for node in nodes:
            node.wait_for("/readyz")
        print("| | peak memory | 15 s later | slowest probe |\n|---|---|---|---|")
        with phase("all keys are written", nodes):
            first.write(list(range(KEYS)))
        with phase("they are overwritten in random order", nodes):
            first.write(random.Random(1).sample(range(KEYS), KEYS))
        for name, is_emptied in (("a node restarts", False), ("a node loses its disk", True)):
            last.kill()
            if is_emptied:
                shutil.rmtree(last.directory)
            last.start()
            with phase(name, [last]):
                last.wait_for("/readyz")
                last.wait_for("/v1/kv/bench-00000000?consistency=local")


if __name__ == "__main__":
    main()
