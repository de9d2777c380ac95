"""The manager-style API. Its node belongs to the process, so each test runs programs."""

import asyncio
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

    async def test_changed_settings_keep_the_data_and_the_checks(self):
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
            await refused(cluster.enable(port=int(other.partition(":")[2])), "release its locks")
            await replication.enable("master_slave", "quorum")
            assert await state.release_lock("l", token)"""
        await self.succeeds(await self.start(body, CLUSTER_NODE_ID="n1"))

    async def test_a_lock_outlasts_its_task_and_its_event_loop(self):
        source = """
            from quorate.managers import *
            state, health = DistributedStateManager.get_instance(), HealthMonitor.get_instance()
            async def first():
                await asyncio.gather(state.enable(), health.enable())
                health.add_check("db", lambda: checks.append(1), every=0.05)
                return await asyncio.wait_for(state.acquire_lock("l", 3), 40)
            async def second():
                await asyncio.gather(state.enable(), health.enable())
                checks.clear()
                assert await state.acquire_lock("l", 3, 7) is None
                assert checks
                assert not await state.release_lock("l", token + 1)
                assert await state.release_lock("l", token)
                assert not await state.release_lock("l", token)
                assert await state.acquire_lock("l", 3600, 0) > token
                await shutdown()
            async def third():
                await asyncio.gather(state.enable(), health.enable())
                assert await state.acquire_lock("l", 3, 0)
            checks = []
            token = asyncio.run(first())
            asyncio.run(second())
            asyncio.run(third())"""
        port = address().partition(":")[2]
        await self.succeeds(await self.program(source, {"CLUSTER_PORT": port}))

    async def test_a_blocked_event_loop_costs_no_lock(self):
        body = """
            await state.enable()
            token = await state.acquire_lock("l", 300)
            time.sleep(32)  # A node gives up after 30 s by default.
            assert await state.release_lock("l", token)"""
        program = await self.start(body)
        _, errors = await asyncio.wait_for(program.process.communicate(), 120)
        self.assertEqual(program.process.returncode, 0, errors)

    async def test_no_order_of_enable_calls_restarts_the_node_or_warns(self):
        body = """
            import logging
            logging.basicConfig(level=logging.INFO)
            calls = [
                lambda: cluster.enable("127.0.0.1", int(os.environ["CLUSTER_PORT"])),
                lambda: failover.enable(FailoverRole.PRIMARY, FailoverPolicy(True, 4, 2, 30)),
                lambda: replication.enable(ReplicationMode.MULTI_MASTER, ConsistencyLevel.STRONG),
                lambda: state.enable("n1"),
                health.enable,
            ]
            for first in range(len(calls)):
                await calls[first]()
                token = await state.acquire_lock("l")
                for call in calls[first:] + calls[:first]:
                    await call()
                await until(lambda: asyncio.sleep(0, failover.is_primary))
                await replication.merged.add("rounds")
                assert await state.release_lock("l", token)
                await shutdown()
            await replication.enable("multi_master")
            assert await replication.merged.count("rounds") == 5"""
        program = await self.start(body, CLUSTER_NODE_ID="n1", HEALTH_MONITOR_ENABLED="true")
        code, _, errors = await program.exit()
        self.assertEqual(code, 0, errors)
        self.assertEqual(errors.count("the node keeps its data in"), 6)
        self.assertEqual(errors.count("multi_master applies to"), 6)
        self.assertNotRegex(errors, "no effect|health.checks|restarting")

    async def test_a_cancelled_enable_still_takes_effect_in_whole(self):
        body = """
            await failover.enable()
            for threshold in range(4, 9):
                call = asyncio.create_task(failover.enable(policy=FailoverPolicy(True, threshold)))
                await asyncio.wait([call], timeout=(threshold - 4) / 500)
                call.cancel()
                await state.enable()
                await until(lambda: asyncio.sleep(0, failover.is_primary))"""
        await self.succeeds(await self.start(body))

    async def test_the_role_outlasts_its_event_loop(self):
        source = """
            from quorate.managers import *
            failover = FailoverManager.get_instance()
            asyncio.new_event_loop().run_until_complete(failover.enable(FailoverRole.PRIMARY))
            assert failover.is_primary
            asyncio.run(failover.enable(policy=FailoverPolicy(failure_threshold=30)))
            assert failover.is_primary"""
        environment = {
            "CLUSTER_PORT": address().partition(":")[2],
            "FAILOVER_FAILURE_THRESHOLD": "20",
        }
        await self.succeeds(await self.program(source, environment))

    async def test_a_forgotten_lock_is_logged(self):
        body = """
            await state.enable()
            async def forgetful():
                await state.acquire_lock("l", 2)
            await asyncio.create_task(forgetful())
            await asyncio.Event().wait()"""
        program = await self.start(body)
        await program.logs("'l' has outlived its task")

    async def test_concurrent_and_cancelled_calls_leave_one_running_node(self):
        body = """
            await asyncio.gather(cluster.enable(), refused(state.enable("n7"), "CLUSTER_NODE_ID"))
            await state.set_state("k", 1)
            await refused(cluster.enable(port=int(other.partition(":")[2])), "leave the data")
            for turns in range(1, 10):
                stopping = asyncio.create_task(shutdown())
                for _ in range(turns):
                    await asyncio.sleep(0)
                stopping.cancel()
                await state.enable()
                assert await state.get_state("k") == 1"""
        await self.succeeds(await self.start(body))

    async def test_enable_raises_once_the_node_has_failed(self):
        body = """
            import contextlib, resource
            await state.enable()
            resource.setrlimit(resource.RLIMIT_FSIZE, (0, 0))
            with contextlib.suppress(quorate.Error):
                await state.set_state("k", 1)
            await health.enable()"""
        _, _, errors = await (await self.start(body)).exit()
        self.assertRegex(errors, "quorate.Failed: the node has stopped: .*journal")

    async def test_a_node_that_has_failed_is_unhealthy(self):
        body = """
            import contextlib, resource
            await health.enable()
            node = quorate.managers._shared.node
            resource.setrlimit(resource.RLIMIT_FSIZE, (0, 0))
            with contextlib.suppress(quorate.Error):
                await state.set_state("k", 1)
            with contextlib.suppress(quorate.Error):
                await node.serve()
            overall = await health.get_overall_health()
            print(node.health().status, overall["status"], overall["healthy"], node.info().is_healthy)"""
        output = await self.succeeds(await self.start(body))
        self.assertEqual(output, "unhealthy unhealthy 0 False\n")

    async def test_a_job_and_a_watch_raise_once_the_node_has_failed(self):
        body = """
            import contextlib, resource, threading
            node = await quorate.Node(data_dir="own", bind="127.0.0.1:0", failover=False)
            await node.ready()
            began, may_end = threading.Event(), threading.Event()
            job = node.job("j", lambda run: began.set() or may_end.wait(), timeout=0.01)
            running = asyncio.create_task(job.run())
            await asyncio.to_thread(began.wait)
            for _ in range(200):  # Meanwhile, the run times out.
                await node.set("k", "0")
            async with node.watch("other") as watch:
                resource.setrlimit(resource.RLIMIT_FSIZE, (0, 0))
                with contextlib.suppress(quorate.Error):
                    await node.set("k", "1")
                ends = await asyncio.gather(running, anext(watch), return_exceptions=True)
            may_end.set()
            assert all(isinstance(end, quorate.Error) for end in ends), ends"""
        await self.succeeds(await self.start(body))

    async def test_a_signal_during_the_start_of_a_call_loses_no_result(self):
        body = """
            def interrupt(frame, event, function):
                if event == "c_return" and function.__qualname__ == "Call.start":
                    sys.setprofile(None)
                    raise TimeoutError
            await state.enable()
            sys.setprofile(interrupt)
            await asyncio.gather(*(state.get_state("k") for _ in range(3)))"""
        code, _, errors = await (await self.start(body)).exit()
        self.assertEqual(code, 0, errors)

    async def test_a_new_port_restarts_the_node_with_its_checks(self):
        body = """
            await state.enable("n7")
            health.add_check("db", lambda: True, every=0.05)
            await state.set_state("k", 1)
            await cluster.enable(port=int(other.partition(":")[2]))
            leader = await cluster.get_leader_node()
            assert (leader.node_id, await state.get_state("k")) == ("n7", 1)
            async with quorate.connect(other):
                assert "db" in (await health.get_overall_health())["components"]"""
        await self.succeeds(await self.start(body, CLUSTER_DATA_DIR="data"))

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

    async def test_a_variable_loses_only_a_pair_of_quotes(self):
        body = """
            config = load_user_config()
            assert config["QUORATE__HEALTH__CHECKS"] == "db=exec:test -d '/'", config
            assert config["CLUSTER_NODE_ID"] == "a", config"""
        environment = {"QUORATE__HEALTH__CHECKS": "db=exec:test -d '/'", "CLUSTER_NODE_ID": "'a'"}
        await self.succeeds(await self.start(body, **environment))

    async def test_an_empty_secret_is_refused(self):
        program = await self.start("await state.enable()", QUORATE__API__TOKEN="")
        self.assertRegex((await program.exit())[2], "ConfigError: api.token is empty")

    async def test_an_empty_list_of_seeds_is_refused(self):
        program = await self.start("load_user_config()", CLUSTER_SEED_NODES="")
        self.assertRegex((await program.exit())[2], "ConfigError.*seeds")
