"""Nodes and programs for the tests."""

import asyncio
import contextlib
import importlib.util
import logging
import os
import signal
import socket
import sys
import tempfile
import textwrap
import unittest
import urllib.request
from pathlib import Path

import quorate

ROOT = Path(__file__).parents[3]
DEADLINE = 40
IS_FULL_SIZE = "QUORATE_FULL_SIZE" in os.environ

logging.getLogger("quorate").addHandler(logging.NullHandler())


def _ports():
    """Like the Rust tests, claims each block of ports by listening on its first one."""
    for first in range(29_900, 15_000, -100):
        with contextlib.suppress(OSError), socket.create_server(("127.0.0.1", first)):
            for port in range(first + 1, first + 100):
                if _is_free(port):
                    yield port


def _is_free(port):
    """Binds without listening, so a copy that a forked child still holds blocks nobody."""
    with socket.socket() as probe:
        probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        try:
            probe.bind(("127.0.0.1", port))
        except OSError:
            return False
    return True


_free = _ports()


def address():
    return f"127.0.0.1:{next(_free)}"


async def until(condition):
    async with asyncio.timeout(DEADLINE):
        while not (result := condition()):
            await asyncio.sleep(0.01)
    return result


async def soon(awaitable):
    async with asyncio.timeout(DEADLINE):
        return await awaitable


async def fetch(url):
    def read():
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        with opener.open(url, timeout=DEADLINE) as response:
            return response.read().decode()

    return await asyncio.to_thread(read)


class Program:
    def __init__(self, process):
        self.process = process

    async def line(self):
        line = await soon(self.process.stdout.readline())
        assert line, f"the program has exited:\n{(await self.process.stderr.read()).decode()}"
        return line.decode().strip()

    async def logs(self, text):
        """Waits for a line with `text` on standard error."""
        while text.encode() not in (line := await soon(self.process.stderr.readline())):
            assert line, f"the program has exited without logging {text!r}"

    def go(self):
        self.process.stdin.write(b"\n")

    async def exit(self, number=None):
        """The exit code, the rest of the output, and the errors."""
        if number:
            self.process.send_signal(number)
        output, errors = await soon(self.process.communicate())
        return self.process.returncode, output.decode(), errors.decode()

    async def end(self):
        with contextlib.suppress(ProcessLookupError):
            os.killpg(self.process.pid, signal.SIGKILL)
        await self.process.communicate()


class Case(unittest.IsolatedAsyncioTestCase):
    #: A command that prepares each program's process, and then executes its arguments.
    launcher: tuple[str, ...] = ()

    async def asyncSetUp(self):
        asyncio.get_running_loop().set_debug(False)
        self.directory = self.enterContext(tempfile.TemporaryDirectory())
        # A background job of a shell ignores SIGINT, and the tested programs would inherit that.
        if signal.getsignal(signal.SIGINT) == signal.SIG_IGN:
            signal.signal(signal.SIGINT, signal.default_int_handler)

    def skip_loudly(self, why):
        line = f"SKIPPED {self.id()}: {why}"
        print(line)
        if summary := os.environ.get("QUORATE_SKIPPED"):
            with open(summary, "a") as file:
                print(line, file=file)
        self.skipTest(why)

    def need(self, *modules):
        for module in modules:
            if not importlib.util.find_spec(module):
                self.skip_loudly(f"{module} is not installed")

    async def node(self, name="n1", **settings):
        settings = {"data_dir": f"{self.directory}/{name}", "bind": address(), **settings}
        return await self.enterAsyncContext(quorate.Node(name, timeout=DEADLINE, **settings))

    async def client(self, node, **settings):
        client = quorate.connect(node.info().address, timeout=DEADLINE, **settings)
        return await self.enterAsyncContext(client)

    async def links(self):
        node = await self.node()
        return node, await self.client(node)

    async def python(self, *arguments, **environment):
        process = await asyncio.create_subprocess_exec(
            *[*self.launcher, sys.executable, "-B", "-u", *arguments],
            cwd=self.directory,
            env=os.environ | environment,
            start_new_session=True,
            **dict.fromkeys(("stdin", "stdout", "stderr"), asyncio.subprocess.PIPE),
        )
        program = Program(process)
        self.addAsyncCleanup(program.end)
        return program

    async def program(self, source, environment=None, first="", **names):
        """Runs `source` with the common modules and `names`. An async `main` is called."""
        head = f"{first}\nimport asyncio, os, sys, threading, time, quorate, quorate.sync\n"
        head += "".join(f"{name} = {value!r}\n" for name, value in names.items())
        tail = "\nasyncio.run(main())" * ("async def main" in source)
        return await self.python("-c", head + textwrap.dedent(source) + tail, **environment or {})

    async def succeeds(self, program, number=None):
        code, output, errors = await program.exit(number)
        self.assertEqual(code, 0, errors)
        return output
