"""The manager-style API. Its node belongs to the process, so each test runs programs."""

import textwrap

from support import Case, address

HEAD = """
from quorate.managers import *
cluster, failover = ClusterManager.get_instance(), FailoverManager.get_instance()
replication, health = ReplicationManager.get_instance(), HealthMonitor.get_instance()
state = DistributedStateManager.get_instance()
async def refused(call, text):
    try:
        await call
    except quorate.ConfigError as error:
        assert text in str(error), error
    else:
        raise AssertionError(text)
async def until(condition):
    async with asyncio.timeout(40):
        while not await condition():
            await asyncio.sleep(0.05)
async def main():
"""


class Managers(Case):
    async def start(self, body, bind=None, **environment):
        environment["CLUSTER_PORT"] = (bind or address()).partition(":")[2]
        source = HEAD + textwrap.indent(textwrap.dedent(body), "    ")
        return await self.program(source, environment, other=address())

    async def test_three_nodes_form_one_cluster_and_move_the_role_there_and_back(self):
        body = """
            config = load_user_config()
            await cluster.enable(config["CLUSTER_ADDRESS"], config["CLUSTER_PORT"])
            await failover.enable(FailoverRole.PRIMARY, FailoverPolicy(True, 3, 5, 600))
            async def is_complete():
                return len((await failover.get_failover_status())["secondary_nodes"]) == 2
            await until(is_complete)
            print((await cluster.get_cluster_info())["cluster_id"])
            await asyncio.to_thread(input)
            home = (await failover.get_failover_status())["primary_node"]
            for wanted in (FailoverState.FAILED_OVER, FailoverState.NORMAL):
                await until(is_complete)
                assert await failover.attempt_failback()
                status = await failover.get_failover_status()
                assert status["state"] is wanted, status
            assert status["primary_node"] == home
            assert len((await replication.get_replication_status())["nodes"]) == 3
            assert (await health.get_overall_health())["total_components"] == 3"""
        seeds = [address() for _ in range(3)]
        nodes = [await self.start(body, it, CLUSTER_SEED_NODES=",".join(seeds)) for it in seeds]
        self.assertEqual(len({await node.line() for node in nodes}), 1)
        nodes[0].go()
        await self.succeeds(nodes[0])

    async def test_a_changed_setting_restarts_the_node_and_keeps_its_data_and_checks(self):
        body = """
            await state.enable("node-default")
            assert os.path.isdir("quorate-data/" + os.environ["CLUSTER_PORT"])
            health.add_check("db", lambda: True, type=ComponentType.DATABASE, every=0.05)
            assert await state.compare_and_swap("k", None, {"a": 1})
            for level in ConsistencyLevel:
                await replication.enable(ReplicationMode.MASTER_SLAVE, level)
                assert (await replication.get_replication_status())["consistency"] == level
                await state.set_state("version", [level])
                assert await state.get_state("version") == [level]
            assert await state.get_state("k") == {"a": 1} and await state.delete_state("k")
            async def is_healthy():
                return (await health.get_overall_health())["healthy"] == 2
            await until(is_healthy)
            assert not failover.is_primary
            await failover.enable()
            await until(lambda: asyncio.sleep(0, failover.is_primary))
            assert not await failover.attempt_failback()
            await shutdown()
            assert not failover.is_primary"""
        await self.succeeds(await self.start(body))

    async def test_unsafe_changes_are_refused(self):
        body = """
            await state.enable("n1")
            await refused(state.enable("n2"), "CLUSTER_NODE_ID")
            await refused(cluster.enable(seed_nodes=[other]), "formed a cluster alone")
            await refused(cluster.enable("0.0.0.0"), "CLUSTER_INSECURE")
            token = await state.acquire_lock("l")
            await refused(failover.enable(), "release its locks")
            await replication.enable("master_slave", "quorum")
            assert await state.release_lock("l", token)"""
        await self.succeeds(await self.start(body, CLUSTER_NODE_ID="n1"))

    async def test_a_lock_lasts_as_long_as_its_task_and_one_more_ttl(self):
        body = """
            await state.enable()
            [token] = await asyncio.gather(state.acquire_lock("l", 5))
            assert await state.acquire_lock("l", 5, 6) is None
            assert await state.release_lock("l", token) and not await state.release_lock("l", token)
            async def forgetful():
                return await state.acquire_lock("l", 5)
            token = await asyncio.create_task(forgetful())
            assert await state.acquire_lock("l", 5, 0) is None
            assert await state.acquire_lock("l", 5, 30) > token
            assert not await state.release_lock("l", token)"""
        await self.succeeds(await self.start(body))

    async def test_the_environment_is_read_into_typed_values(self):
        body = """
            config = load_user_config()
            del config["CLUSTER_PORT"]
            assert config == {
                "CLUSTER_ADDRESS": "127.0.0.1", "FAILOVER_MODE": "automatic", "REPLICATION_CONSISTENCY": "quorum",
                "CLUSTER_NODE_ID": "1", "HEALTH_MONITOR_ENABLED": False, "FAILOVER_HEALTH_CHECK_INTERVAL": 0.5,
                "CLUSTER_SEED_NODES": ["127.0.0.1:1", "127.0.0.1:2"],
            }, config
            configure(PHASE5_PRESETS["full_ha"])
            assert "CLUSTER_NODE_ID" not in load_user_config()"""
        environment = {
            "CLUSTER_NODE_ID": "1",
            "HEALTH_MONITOR_ENABLED": "False",
            "FAILOVER_HEALTH_CHECK_INTERVAL": "0.5",
            "CLUSTER_SEED_NODES": "127.0.0.1:1, 127.0.0.1:2",
            "CLUSTER_OF_ANOTHER_PROGRAM": "x",
        }
        await self.succeeds(await self.start(body, **environment))
        misspelled = await self.start("load_user_config()", CLUSTER_SEED_NODE="127.0.0.1:1")
        self.assertIn("did you mean `CLUSTER_SEED_NODES`", (await misspelled.exit())[2])
