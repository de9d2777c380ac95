"""Runs a node beside the workers of gunicorn or Celery, until SIGTERM or Ctrl-C.

The settings come from the environment: CLUSTER_NODE_ID, CLUSTER_ADDRESS, CLUSTER_PORT,
CLUSTER_SEED_NODES, CLUSTER_DATA_DIR (on loopback, quorate-data/PORT by default), and
QUORATE__SECTION__NAME for any other option.
"""

import argparse
import asyncio
import logging
import sys

from . import Error, Node
from ._bridge._log import logger
from ._node import _settings


async def _run(api: str | None) -> None:
    config = _settings.WithDefaults(_settings.from_environment())
    async with Node(config=config, api=api, failover=False) as node:
        info, directory = node.info(), node.options["node.data_dir"]
        logger.info("%s listens on %s; its data is in %s", info.node_id, info.address, directory)
        await node.serve()


def main() -> None:
    parser = argparse.ArgumentParser("python -m quorate", description=__doc__)
    parser.add_argument("--api", metavar="HOST:PORT", help="serve the dashboard, metrics and API")
    api = parser.parse_args().api
    logging.basicConfig(level=logging.INFO, format="%(asctime)s %(levelname)s %(message)s")
    try:
        asyncio.run(_run(api))
    except Error as error:
        sys.exit(f"error: {error}")


if __name__ == "__main__":
    main()
