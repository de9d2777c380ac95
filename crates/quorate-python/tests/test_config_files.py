"""Nodes that start from a configuration file, as `quoratectl setup` writes one."""

from pathlib import Path

import quorate
from support import Case, address

OPTIONS = """\ufeff[node]\r
id = "from-file"
data_dir = '{directory}/data'

[cluster]
address = "{host}"
port = {port}
name = "shop"
client_token = "a secret with spaces"

[failover]
enabled = true
role = "primary"
recovery_wait_time = "1m 30s"

[health.checks.two-lines]
exec = '''
true
true'''
"""


class ConfigFiles(Case):
    def file(self, text=OPTIONS):
        host, _, port = address().partition(":")
        path = Path(self.directory, "quorate.toml")
        path.write_bytes(text.format(directory=self.directory, host=host, port=port).encode())
        return path

    async def test_a_node_gets_every_kind_of_option(self):
        config = quorate.read_config(self.file())
        async with quorate.Node(config=config) as node:
            self.assertEqual(node.info().node_id, "from-file")
            self.assertEqual(node.options["cluster.name"], "shop")
            self.assertEqual(node.options["failover.recovery_wait_time"], "1m 30s")
            self.assertIn("two-lines", node.health().components)
        self.assertEqual(config["QUORATE__CLUSTER__CLIENT_TOKEN"], "a secret with spaces")

    async def test_the_managers_take_the_file_in_place_of_their_defaults(self):
        source = """
            from quorate.managers import ClusterManager, FailoverManager, configure, shutdown
            async def main():
                configure(quorate.read_config(path))
                await ClusterManager.get_instance().enable()
                await FailoverManager.get_instance().enable()
                print((await ClusterManager.get_instance().get_leader_node()).node_id)
                await shutdown()"""
        program = await self.program(source, path=str(self.file()))
        self.assertEqual(await self.succeeds(program), "from-file\n")

    async def test_the_environment_overrides_the_file_of_the_sidecar(self):
        arguments = ["-m", "quorate", "--config", str(self.file())]
        program = await self.python(*arguments, CLUSTER_NODE_ID="from-variable")
        await program.logs("from-variable listens")
        self.assertTrue(Path(self.directory, "data").is_dir())

    async def test_an_error_names_the_file_and_the_option(self):
        with self.assertRaisesRegex(quorate.ConfigError, "quorate.toml: .*cluster.seeds"):
            quorate.read_config(self.file("[cluster]\nseed = 'x'"))
        with self.assertRaisesRegex(quorate.ConfigError, "1 MiB"):
            quorate.read_config("/dev/zero")
