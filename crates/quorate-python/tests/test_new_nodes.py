"""What a new node needs beyond loopback. Each program runs in a network of its own."""

import subprocess
import textwrap

from support import Case

ADDRESS = "10.0.0.1"
NETWORK = f'ip link set lo up && ip address add {ADDRESS}/32 dev lo && exec "$@"'
LAUNCHER = ("unshare", "--net", "--map-root-user", "sh", "-c", NETWORK, "sh")

HEAD = """
from quorate.managers import *
cluster, state = ClusterManager.get_instance(), DistributedStateManager.get_instance()
async def refusal(call):
    try:
        await call
    except quorate.ConfigError as error:
        return str(error)
    raise AssertionError("it has started")
async def main():
"""
SETTLED = {"CLUSTER_INSECURE": "1", "QUORATE__CLUSTER__NAME": "shop", "CLUSTER_DATA_DIR": "data"}


class NewNodes(Case):
    launcher = LAUNCHER

    def setUp(self) -> None:
        try:
            subprocess.run([*LAUNCHER, "true"], check=True, capture_output=True)
        except (OSError, subprocess.CalledProcessError):
            self.skip_loudly("cannot make a network with `unshare` and `ip`")

    async def check(self, body: str, **environment: str) -> None:
        source = HEAD + textwrap.indent(textwrap.dedent(body), "    ")
        await self.succeeds(await self.program(source, {"CLUSTER_ADDRESS": ADDRESS} | environment))

    async def test_the_managers_start_once_one_message_has_been_followed(self) -> None:
        body = f"""
            message = await refusal(cluster.enable())
            assert all(name in message for name in {[*SETTLED]}), message
            assert "CLUSTER_SEED_NODES" not in message, message
            os.environ.update({SETTLED})
            await cluster.enable()
            await cluster.enable(seed_nodes=[])
            await state.set_state("orders", 42)"""
        await self.check(body)

    async def test_only_omitted_seeds_ask_for_a_standalone_cluster(self) -> None:
        body = """
            for call in (cluster.enable(seed_nodes=[]), state.enable()):
                message = await refusal(call)
                assert "CLUSTER_SEED_NODES" in message and "HA_MIN_NODES = 1" in message, message
            configure(load_user_config() | {"CLUSTER_SEED_NODES": []})
            await refusal(cluster.enable())
            configure(load_user_config() | {"HA_MIN_NODES": 1})
            await state.enable()"""
        await self.check(body, **SETTLED)

    async def test_the_default_directory_serves_only_a_node_that_has_used_it(self) -> None:
        body = """
            message = await refusal(cluster.enable())
            assert "quorate-data/7946" in message and "set CLUSTER_DATA_DIR" in message, message
            await cluster.enable("127.0.0.1")
            await state.set_state("orders", 42)
            await shutdown()
            await state.enable()
            assert await state.get_state("orders") == 42"""
        await self.check(body, CLUSTER_INSECURE="1", QUORATE__CLUSTER__NAME="shop")

    async def test_a_node_names_its_own_parameters(self) -> None:
        body = f"""
            async def start(**settings):
                async with quorate.Node(bind="{ADDRESS}", **settings) as node:
                    await node.ready()
            message = await refusal(start())
            options = {{"cluster.insecure": True, "cluster.name": "shop", "cluster.min_nodes": 1}}
            assert all(f'options["{{name}}"]' in message for name in options), message
            assert " data_dir is not set" in message and "set seeds" in message, message
            await start(data_dir="data", options=options)"""
        await self.check(body)
