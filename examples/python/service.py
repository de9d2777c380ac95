"""A service with a primary and a job. Start it in three terminals, and stop the primary:

export CLUSTER_SEED_NODES=127.0.0.1:7001,127.0.0.1:7002,127.0.0.1:7003
CLUSTER_PORT=7001 python service.py    # and 7002, 7003
"""

import asyncio
import os
import sys

import quorate


async def tick(run: quorate.Run) -> None:
    while True:
        # The write is refused once the role is lost.
        ticks = await run.state.json.update("ticks", lambda count: count + 1, default=0)
        print(f"tick {ticks} with token {run.token}")
        await asyncio.sleep(1)


async def report(run: quorate.Run) -> None:
    print(f"report for {run.due:%H:%M}: {await run.state.json.get('ticks')} ticks")


async def main() -> None:
    port, seeds = os.environ["CLUSTER_PORT"], os.environ.get("CLUSTER_SEED_NODES")
    if not seeds:
        sys.exit("set CLUSTER_SEED_NODES, or each instance would be the primary of its own cluster")
    bind, directory = f"127.0.0.1:{port}", f"quorate-data/{port}"
    async with quorate.Node(f"n{port}", data_dir=directory, bind=bind, seeds=seeds) as node:
        await node.serve(node.as_primary(tick), node.job("report", report, cron="* * * * *"))


if __name__ == "__main__":
    asyncio.run(main())
