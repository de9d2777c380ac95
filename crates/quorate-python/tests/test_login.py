"""The example `login.py`, while its instances are killed."""

import asyncio
import collections
import contextlib
import http.client
import importlib.util
import json
import re
from pathlib import Path

from backends import BackendCase
from support import DEADLINE, address, until

EXAMPLES = Path(__file__).parents[3] / "examples/python"


class Instance:
    def __init__(self, case, settings):
        self.case, self.settings, self.web = case, settings, address()

    async def start(self):
        options = [f"--app-dir={EXAMPLES}", f"--port={self.web.split(':')[1]}", "--no-access-log"]
        self.program = await self.case.python(
            "-m", "uvicorn", *options, "login:app", **self.settings
        )
        await self.program.logs("Uvicorn running")
        self.reading = asyncio.gather(self._read_mails(), self.program.process.stderr.read())
        self.case.addAsyncCleanup(self.kill)

    async def kill(self):
        with contextlib.suppress(ProcessLookupError):
            self.program.process.kill()
        await self.reading

    async def _read_mails(self):
        async for line in self.program.process.stdout:
            email, code = re.match(r"to (\S+): your code is (\d+)", line.decode()).groups()
            self.case.codes[email].add(code)
            self.case.mailer = self

    async def post(self, path, **body):
        """The status, or None if the instance is dead."""
        return await asyncio.to_thread(self._post, path, json.dumps(body))

    def _post(self, path, body):
        connection = http.client.HTTPConnection(self.web, timeout=DEADLINE)
        try:
            connection.request("POST", path, body, {"Content-Type": "application/json"})
            return connection.getresponse().status
        except OSError:
            return None
        finally:
            connection.close()


class Login(BackendCase):
    async def test_on_embedded_nodes(self):
        binds = [address() for _ in range(3)]
        seeds = {"CLUSTER_SEED_NODES": ",".join(binds)}
        await self.check([seeds | {"CLUSTER_PORT": bind.split(":")[1]} for bind in binds])

    async def test_on_postgres(self):
        await self.check([{"STATE_URL": self.database()}] * 3)

    async def check(self, settings):
        if not all(map(importlib.util.find_spec, ["fastapi", "uvicorn"])):
            self.skip_loudly("FastAPI or uvicorn is not installed")
        self.codes, self.mailer = collections.defaultdict(set), None
        self.instances = [Instance(self, it) for it in settings]
        await asyncio.gather(*(instance.start() for instance in self.instances))

        accepted = []
        load = asyncio.create_task(self.request_codes(accepted))
        for _ in range(2):
            victim = await until(lambda: self.mailer)
            await victim.kill()
            self.mailer = None
            count = len(accepted)
            await until(lambda count=count: len(accepted) > count + 2)
            await victim.start()
        load.cancel()
        await until(lambda: self.codes.keys() >= set(accepted))

        guessed, *others = accepted
        for email in others[:10] + others[10:][-10:]:
            [code] = self.codes[email]
            statuses = await self.everywhere("/sessions", 1, email=email, code=code)
            self.assertEqual(statuses, [200, 401, 401])
        [code] = self.codes[guessed]
        for guess in (f"{int(code) ^ 1:06}", code):
            statuses = await self.everywhere("/sessions", 1, email=guessed, code=guess)
            self.assertEqual(statuses, [401] * 3)
        statuses = await self.everywhere("/codes", 3, email=guessed)
        self.assertEqual(statuses, [202] * 4 + [429] * 5)

    async def request_codes(self, accepted):
        for number in range(10**6):
            email = f"{number}@example.org"
            if await self.instances[number % 3].post("/codes", email=email) == 202:
                accepted.append(email)
            await asyncio.sleep(0.05)  # Keeps the backlog of a takeover small.

    async def everywhere(self, path, times, **body):
        return sorted(
            await asyncio.gather(*(it.post(path, **body) for it in self.instances * times))
        )
