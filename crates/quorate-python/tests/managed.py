"""Processes with the five managers, which evaluate the expressions that a test sends them."""

import asyncio
import json
import signal
from pathlib import Path

from support import DEADLINE, Case, address

SOURCE = """
import ast, inspect, json, logging
from quorate.managers import *
cluster, failover = ClusterManager.get_instance(), FailoverManager.get_instance()
replication, health = ReplicationManager.get_instance(), HealthMonitor.get_instance()
state = DistributedStateManager.get_instance()
logging.basicConfig(filename=log, level=logging.INFO)
def plain(value):
    return value.decode() if isinstance(value, bytes) else vars(value)
events = []
async def work(run):
    events.append("begins")
    await run.ends()
    await asyncio.sleep(0.5)
    await run.state.json.set("finished", run.token)
    events.append("ends")
async def main():
    configure(config)
    while line := await asyncio.to_thread(sys.stdin.readline):
        try:
            code = compile(line, "test", "eval", ast.PyCF_ALLOW_TOP_LEVEL_AWAIT)
            result = eval(code, globals())
            result = await result if inspect.iscoroutine(result) else result
            print(json.dumps({"result": result}, default=plain))
        except quorate.Error as error:
            print(json.dumps({"error": f"{type(error).__name__}: {error}"}))
"""


class Refused(Exception):
    """The process has raised a `quorate.Error`."""


class Member:
    def __init__(self, case, name, config):
        self.case, self.name, self.config = case, name, config
        self.log_file = Path(case.directory, f"{name}.log")

    async def start(self):
        self.program = await self.case.program(SOURCE, config=self.config, log=str(self.log_file))
        return self

    async def __call__(self, expression):
        self.program.process.stdin.write(f"{expression}\n".encode())
        answer = json.loads(await self.program.line())
        if "error" in answer:
            raise Refused(answer["error"])
        return answer["result"]

    async def until(self, expression):
        async with asyncio.timeout(DEADLINE):
            while True:
                try:
                    if result := await self(expression):
                        return result
                except Refused:
                    pass  # For example, a leader is being elected.
                await asyncio.sleep(0.05)

    async def kill(self):
        await self.program.exit(signal.SIGKILL)

    def log(self):
        return self.log_file.read_text()


async def everywhere(members, expression):
    return await asyncio.gather(*(member(expression) for member in members))


class ManagedCase(Case):
    async def member(self, name="n1", **config):
        port = int(address().partition(":")[2])
        config = {"CLUSTER_NODE_ID": name, "CLUSTER_PORT": port} | config
        return await Member(self, name, config).start()

    async def members(self, count=3, **config):
        seeds = [address() for _ in range(count)]
        ports = [int(seed.partition(":")[2]) for seed in seeds]
        config = {"CLUSTER_SEED_NODES": seeds} | config
        return [
            await self.member(f"n{number}", CLUSTER_PORT=port, **config)
            for number, port in enumerate(ports, 1)
        ]
