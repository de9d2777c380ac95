"""Compares writes per second from Python with Rust and with PySyncObj: `compare.py RUST_LOAD`.

Each round starts three processes of each system in turn. A process gets its address and those of
all three. For each input line "TASKS SECONDS" it writes 100-byte values if it is the leader, and
prints how many were acknowledged. `cargo xtask python --wheel` builds and runs all this.
"""

import asyncio
import contextlib
import importlib
import os
import socket
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Awaitable, Callable, Iterator
from typing import Any

ROUNDS, SECONDS, TASKS = 5, 2, (1, 64)
SYNCED, UNSYNCED = "synced on two disks", "in a mapped file on two nodes, never synced"
PYSYNCOBJ: dict[str, dict[str, object]] = {
    "PySyncObj, defaults": {},
    "PySyncObj, no batches": {"appendEntriesUseBatch": False},
    "PySyncObj, 1 ms ticks": {"autoTickPeriod": 0.001, "appendEntriesPeriod": 0.002},
}


async def obey(leads: Callable[[], bool], write: Callable[[str, bytes], Awaitable[None]]) -> None:
    async def writer(key: str, end: float) -> int:
        writes = 0
        while time.monotonic() < end:
            await write(key, b"x" * 100)
            writes += 1
        return writes

    while line := await asyncio.to_thread(sys.stdin.readline):
        tasks, seconds = line.split()
        end = time.monotonic() + float(seconds)
        writers = [writer(f"k{task}", end) for task in range(int(tasks) * leads())]
        print(sum(await asyncio.gather(*writers)), flush=True)


async def quorate_node(own: str, seeds: str) -> None:
    import quorate

    async with quorate.Node(data_dir=".", bind=own, seeds=seeds) as node:
        await obey(lambda: (it := node.info()).nodes.get(it.node_id) == "LEADER", node.set)


async def pysyncobj_node(system: str, own: str, seeds: str) -> None:
    library: Any = importlib.import_module("pysyncobj")
    keys = importlib.import_module("pysyncobj.batteries").ReplDict()
    settings = library.SyncObjConf(journalFile="journal", fullDumpFile="dump", **PYSYNCOBJ[system])
    others = [seed for seed in seeds.split(",") if seed != own]
    node, loop = library.SyncObj(own, others, settings, [keys]), asyncio.get_running_loop()

    async def write(key: str, value: bytes) -> None:
        done = loop.create_future()
        keys.set(key, value, callback=lambda _, it: loop.call_soon_threadsafe(done.set_result, it))
        if error := await done:
            raise RuntimeError(f"PySyncObj failed with reason {error}")

    await obey(node._isLeader, write)


@contextlib.contextmanager
def cluster(command: list[str]) -> Iterator[Callable[[int, float], int]]:
    with contextlib.ExitStack() as stack:
        ports = [stack.enter_context(socket.create_server(("127.0.0.1", 0))) for _ in range(3)]
        seeds = [f"127.0.0.1:{port.getsockname()[1]}" for port in ports]
    with contextlib.ExitStack() as stack:
        nodes: list[Any] = []
        for own in seeds:
            # Not in /tmp, which may be in memory.
            directory = stack.enter_context(tempfile.TemporaryDirectory(dir="."))
            pipe, arguments = subprocess.PIPE, [*command, own, ",".join(seeds)]
            node = subprocess.Popen(arguments, cwd=directory, stdin=pipe, stdout=pipe, text=True)
            nodes.append(stack.enter_context(node))
            stack.callback(node.kill)

        def load(tasks: int, seconds: float) -> int:
            for node in nodes:
                print(tasks, seconds, file=node.stdin, flush=True)
            return sum(int(node.stdout.readline()) for node in nodes)

        end = time.monotonic() + 60
        while not load(8, 0.5):
            if time.monotonic() > end:
                sys.exit(f"{command} elected no leader")
            time.sleep(0.1)
        yield load


def compare(rust: str) -> None:
    systems = {"quorate from Rust": [os.path.abspath(rust)]}
    for name in ("quorate from Python", *PYSYNCOBJ):
        systems[name] = [sys.executable, os.path.abspath(__file__), name]
    rates: dict[tuple[str, int], list[float]] = {}
    for number in range(ROUNDS):
        print(f"round {number + 1} of {ROUNDS}", file=sys.stderr)
        for name, command in systems.items():
            with cluster(command) as load:
                for tasks in TASKS:
                    rates.setdefault((name, tasks), []).append(load(tasks, SECONDS) / SECONDS)
    print("| writes per second | 1 task | 64 tasks | an acknowledged write is |\n|---|---|---|---|")
    for name in systems:
        medians = " | ".join(f"{statistics.median(rates[name, tasks]):,.0f}" for tasks in TASKS)
        print(f"| {name} | {medians} | {UNSYNCED if name in PYSYNCOBJ else SYNCED} |")


if __name__ == "__main__":
    match sys.argv[1:]:
        case [rust]:
            compare(rust)
        case [system, own, seeds] if system in PYSYNCOBJ:
            asyncio.run(pysyncobj_node(system, own, seeds))
        case [_, own, seeds]:
            asyncio.run(quorate_node(own, seeds))
        case _:
            sys.exit(__doc__)
