"""Runs a test on a node, on a remote client and on PostgreSQL."""

import asyncio
import atexit
import functools
import itertools
import os
import shutil
import signal
import subprocess
import tempfile
import time
from pathlib import Path

import quorate
import quorate.sync
from support import DEADLINE, Case, address

PASSWORD = "sword,fish"

_databases = itertools.count()


def _program(name):
    newest = max(Path("/usr/lib/postgresql").glob("*/bin"), default="/usr/lib/postgresql")
    return Path(os.environ.get("PGBIN", newest), name)


@functools.cache
def _postgres():
    """Starts the server of this process, and returns its URL."""
    folder = Path(tempfile.mkdtemp())
    atexit.register(shutil.rmtree, folder)
    (folder / "password").write_text(PASSWORD)
    settings = {"cwd": folder, "stdout": subprocess.DEVNULL, "stderr": subprocess.STDOUT}
    if os.geteuid() == 0:  # PostgreSQL refuses to run as root.
        settings["user"] = "nobody"
        shutil.chown(folder, "nobody")
    options = ["-Ddata", "-Upostgres", "-Apassword", "--pwfile=password", "--no-sync"]
    subprocess.run([_program("initdb"), *options], check=True, **settings)
    host, port = address().split(":")
    command = [_program("postgres"), "-Ddata", "-F", "-h", host, "-p", port, "-k", ""]
    server = subprocess.Popen(command, **settings)
    atexit.register(server.wait)
    atexit.register(server.send_signal, signal.SIGQUIT)
    end = time.monotonic() + DEADLINE
    while subprocess.call([_program("pg_isready"), "-q", "-h", host, "-p", port]):
        assert time.monotonic() < end, "PostgreSQL has not started"
        time.sleep(0.05)
    return f"postgresql://postgres:{PASSWORD}@{host}:{port}"


class BackendCase(Case):
    def database(self):
        """The URL of an empty database."""
        if not _program("postgres").exists():
            self.skip_loudly("PostgreSQL is not installed")
        name = f"test{next(_databases)}"
        subprocess.run([_program("createdb"), f"--maintenance-db={_postgres()}", name], check=True)
        return f"{_postgres()}/{name}"

    async def connect(self, timeout=DEADLINE):
        """Another client of the current backend."""
        return await self.enterAsyncContext(quorate.connect(self.url, timeout=timeout))

    def connect_blocking(self, timeout=DEADLINE):
        client = quorate.sync.connect(self.url, timeout=timeout)
        self.addAsyncCleanup(asyncio.to_thread, client.close)
        return client

    async def use(self, backend):
        """Sets `url` to a new, empty state, and opens that."""
        if backend == "postgres":
            self.url = self.database()
            return await self.connect()
        node = await self.node(backend)
        await node.ready(DEADLINE)
        self.url = f"quorate://{node.info().address}"
        return node if backend == "node" else await self.connect()

    def assert_ttl(self, left, ttl):
        self.assertTrue(ttl - DEADLINE < left <= ttl, left)


def on_each_backend(test):
    async def run(self):
        for backend in ("node", "client", "postgres"):
            with self.subTest(backend):
                await test(self, await self.use(backend))

    return run


def blocking(test):
    """Calls a plain test in a thread, with a blocking client of a node and of PostgreSQL."""

    async def run(self):
        for backend in ("node", "postgres"):
            with self.subTest(backend):
                await self.use(backend)
                await asyncio.to_thread(test, self, self.connect_blocking())

    return run


async def eventually(read, expected):
    async with asyncio.timeout(DEADLINE):
        while await read() != expected:
            await asyncio.sleep(0.02)
