"""Runs a node beside the workers of gunicorn or Celery, until SIGTERM or Ctrl-C.

The settings come from the environment: CLUSTER_NODE_ID, CLUSTER_ADDRESS, CLUSTER_PORT,
CLUSTER_SEED_NODES, CLUSTER_DATA_DIR (on loopback, quorate-data/PORT by default), and
QUORATE__SECTION__NAME for any other option. They override those of --config.
"""

import argparse
import asyncio
import logging
import sys

from . import Error, Node
from ._bridge._log import logger
from ._node import _settings


async def _run(api: str | None, file: str | None) -> None:
    try:
        stored = _settings.read_config(file) if file else {}
    except OSError as error:
        sys.exit(f"error: --config: {error}")
    config = _settings.WithDefaults(stored | _settings.from_environment())
    async with Node(config=config, api=api, failover=False) as node:
        info, directory = node.info(), node.options["node.data_dir"]
        logger.info("%s listens on %s; its data is in %s", info.node_id, info.address, directory)
        await node.serve()


def main() -> None:
    parser = argparse.ArgumentParser("python -m quorate", description=__doc__)
    parser.add_argument("--api", metavar="HOST:PORT", help="serve the dashboard, metrics and API")
    parser.add_argument("--config", metavar="FILE", help="read the options of this TOML file")
    arguments = parser.parse_args()
    logging.basicConfig(level=logging.INFO, format="%(asctime)s %(levelname)s %(message)s")
    try:
        asyncio.run(_run(arguments.api, arguments.config))
    except Error as error:
        sys.exit(f"error: {error}")


if __name__ == "__main__":
    main()
