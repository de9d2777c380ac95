"""The bot of `examples/python`, on the real libraries."""

import asyncio
import contextlib
import itertools
import json
import re
import signal
from pathlib import Path
from urllib.request import Request

from support import DEADLINE, IS_FULL_SIZE, ROOT, Case, address, fetch, until

SOURCE = (ROOT / "examples/python/bot.py").read_text()
MOVES = 20 if IS_FULL_SIZE else 4


def with_changes_of_the_guide(source):
    guide = (ROOT / "docs/guides/python.md").read_text()
    [changes] = re.findall(r"```diff\n(.*?)```", guide, re.DOTALL)
    for hunk in changes.split("\n\n"):
        old, new = ("".join(re.findall(rf"(?m)^\{sign}(.*\n)", hunk + "\n")) for sign in "-+")
        assert old in source, old
        source = source.replace(old, new)
    return source


class Bots(Case):
    async def test_aiogram(self):
        self.need("aiogram")
        await self.check_moves(SOURCE)

    async def test_python_telegram_bot(self):
        self.need("aiohttp", "telegram")
        await self.check_moves(with_changes_of_the_guide(SOURCE))

    async def check_moves(self, source):
        from chat_server import ChatServer

        # A switchover needs the API, and nothing reads the log.
        source = source.replace("seeds=seeds)", "seeds=seeds, api=os.environ['API'])")
        source = source.replace("level=", "filename='log', level=")
        Path(self.directory, "bot.py").write_text(source)
        self.chat_address = address()
        self.chat = await self.enterAsyncContext(ChatServer().serve(self.chat_address))
        self.apis = {address(): address() for _ in range(3)}
        self.bots = {name: await self.start(name) for name in self.apis}
        self.addCleanup(asyncio.create_task(self.keep_sending()).cancel)
        await self.until_complete()

        planned = [self.switch_over, self.update_all]
        moves = [self.switch_over, self.kill, self.update_all, self.freeze]
        for move in (moves * MOVES)[:MOVES]:
            repeated, conflicts = self.repeated(), self.chat.conflicts
            await move(self.chat.replies[-1][1])
            await self.until_complete()
            if move in planned:
                self.assertEqual(self.repeated(), repeated, move)
                self.assertEqual(self.chat.conflicts, conflicts, move)
            self.assertLessEqual(self.repeated(), repeated + 1, move)
            since = len(self.chat.polls)
            await until(lambda since=since: len(self.chat.polls) > since + 10)
            # The role may return to its home meanwhile, but two pollers would take turns.
            pollers = [name for _, name in self.chat.polls[since:]]
            self.assertLessEqual(sum(a != b for a, b in itertools.pairwise(pollers)), 1, move)
        self.assertNotIn("still running", self.log())

    async def start(self, name):
        return await self.python(
            "bot.py",
            BOT_TOKEN="1:test",
            BOT_API=f"http://{self.chat_address}/{name}",
            API=self.apis[name],
            CLUSTER_PORT=name.partition(":")[2],
            CLUSTER_SEED_NODES=",".join(self.apis),
        )

    async def keep_sending(self):
        while True:
            self.chat.send()
            await asyncio.sleep(0.1)

    def repeated(self):
        return len(self.chat.replies) - len(self.answered())

    async def until_complete(self):
        """Waits until the role has two successors, and every update so far has its reply."""
        async with asyncio.timeout(DEADLINE):
            while not await self.has_successors():
                await asyncio.sleep(0.1)
        expected = set(range(1, self.chat.sent + 2))
        with contextlib.suppress(TimeoutError):
            await until(lambda: expected <= self.answered())
        if missing := expected - self.answered():
            self.fail(f"no reply to {sorted(missing)[:10]}\n{self.log()}")

    def answered(self):
        return {number for number, _ in self.chat.replies}

    def log(self):
        lines = Path(self.directory, "log").read_text().splitlines(keepends=True)
        return "".join(line for line in lines if "200 OK" not in line and "is handled" not in line)

    async def has_successors(self):
        with contextlib.suppress(OSError):
            texts = [await fetch(f"http://{api}/v1/failover") for api in self.apis.values()]
            return all(len(json.loads(text)["secondary_nodes"]) == 2 for text in texts)

    async def switch_over(self, primary):
        await fetch(Request(f"http://{self.apis[primary]}/v1/failover/switchover", method="POST"))

    async def update_all(self, _):
        for name, bot in self.bots.items():
            await self.succeeds(bot, signal.SIGTERM)
            self.bots[name] = await self.start(name)
            await self.until_complete()

    async def kill(self, primary):
        await self.bots[primary].exit(signal.SIGKILL)
        await until(lambda: self.chat.replies[-1][1] != primary)
        self.bots[primary] = await self.start(primary)

    async def freeze(self, primary):
        self.bots[primary].process.send_signal(signal.SIGSTOP)
        await until(lambda: self.chat.replies[-1][1] != primary)
        self.bots[primary].process.send_signal(signal.SIGCONT)
