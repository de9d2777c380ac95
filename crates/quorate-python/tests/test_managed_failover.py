"""The effect of each setting and method of the failover manager."""

import asyncio
import json
import signal
import time

from managed import ManagedCase, Refused, everywhere
from support import address, fetch, soon

STATUS = "(await failover.get_failover_status())"

# A lease of 9 s, so that a slow machine moves no role by itself.
POLICY = {"FAILOVER_FAILURE_THRESHOLD": 3, "FAILOVER_HEALTH_CHECK_INTERVAL": 3}


class Failover(ManagedCase):
    async def enable(self, members, roles, policy="None"):
        """Returns when the first member is the primary, and knows the secondaries."""
        calls = (f"failover.enable(FailoverRole.{role}, {policy})" for role in roles.split())
        await asyncio.gather(*(member(call) for member, call in zip(members, calls, strict=True)))
        await members[0].until("failover.is_primary")
        await members[0].until(f"len({STATUS}['secondary_nodes']) == {roles.count('SECONDARY')}")

    async def test_the_roles_and_the_policy_decide_who_takes_over_and_when(self):
        times = "failure_threshold=5, health_check_interval=2, recovery_wait_time=5"
        await self.check_takeover_and_failback(f"FailoverPolicy(True, {times})")

    async def test_the_settings_decide_the_same_as_the_policy(self):
        await self.check_takeover_and_failback(
            "None",
            FAILOVER_MODE="automatic",
            FAILOVER_FAILURE_THRESHOLD=5,
            FAILOVER_HEALTH_CHECK_INTERVAL=2,
            FAILOVER_RECOVERY_WAIT_TIME=5,
        )

    async def check_takeover_and_failback(self, policy, **config):
        n1, n2, n3 = members = await self.members(**config)
        await everywhere(members, "cluster.enable()")
        with self.assertRaisesRegex(Refused, "failover is off"):
            await n1(STATUS)
        # By name, n1 would be the first choice.
        await self.enable([n3, n2, n1], "PRIMARY SECONDARY STANDBY", policy)
        status = await n1(STATUS)
        self.assertEqual(
            (status["state"], status["primary_node"], status["secondary_nodes"]),
            ("normal", "n3", ["n2"]),
        )

        killed = time.monotonic()
        await n3.kill()
        await n2.until("failover.is_primary")
        # The lease is 10 s, and is renewed each second. Either default alone would give 6 s or less.
        self.assertGreater(time.monotonic() - killed, 7)
        await n1.until(f"{STATUS}['state'] is FailoverState.FAILED_OVER")

        await n3.start()
        await n3("cluster.enable()")
        returned = time.monotonic()
        await n3(f"failover.enable(FailoverRole.PRIMARY, {policy})")
        await n3.until("failover.is_primary")
        self.assertGreater(time.monotonic() - returned, 5)
        self.assertEqual(await everywhere([n1, n2], "failover.is_primary"), [False, False])

    async def test_in_manual_mode_only_a_command_gives_the_role_to_a_survivor(self):
        for config, policy in [
            ({"FAILOVER_MODE": "manual"}, "None"),
            ({}, "FailoverPolicy(False)"),
        ]:
            await self.asyncSetUp()
            n1, n2, n3 = members = await self.members(FAILOVER_HEALTH_CHECK_INTERVAL=2, **config)
            await self.enable(members, "PRIMARY SECONDARY SECONDARY", policy)
            await n1.kill()
            await n2.until(f"'manual mode' in {STATUS}['reason']")
            self.assertEqual((await n2(STATUS))["state"], "detecting")
            self.assertFalse(await n2("failover.attempt_failback()"))
            with self.assertRaisesRegex(Refused, "Failed: n1 is not ready"):
                await n2("failover.fail_over('n1')")
            move = await n2("failover.fail_over('n3')")
            self.assertEqual((move["previous"], move["to"]), ("n1", "n3"))
            await n3.until("failover.is_primary")
            await asyncio.gather(n2.kill(), n3.kill())

    async def test_a_deployment_moves_the_role_to_a_named_node_and_back(self):
        n1, n2, n3 = members = await self.members(FAILOVER_RECOVERY_WAIT_TIME=0, **POLICY)
        await self.enable(members, "PRIMARY SECONDARY SECONDARY")
        for member in (n3, n3, n1):
            await n2.until(f"len({STATUS}['secondary_nodes']) == 2")
            await n2(f"failover.switch_over({member.name!r})")
            await member.until("failover.is_primary")
            self.assertEqual((await n2(STATUS))["home_node"], member.name)
        # Each of these moves is undone at once, until failback is suspended.
        for _ in range(4):
            await n1.until(f"failover.is_primary and len({STATUS}['secondary_nodes']) == 2")
            self.assertTrue(await n2("failover.attempt_failback()"))
        await n1.until(f"'failback is suspended' in {STATUS}['reason']")
        await n1("failover.resume()")
        await n1.until("failover.is_primary")

    async def test_later_enable_calls_cost_the_primary_neither_its_role_nor_its_failback(self):
        n1, *_ = members = await self.members(FAILOVER_ENABLED=True, **POLICY)
        await self.enable(members, "PRIMARY SECONDARY SECONDARY")
        epoch = (await n1(STATUS))["epoch"]
        for call in (
            "replication.enable('multi_master', 'strong')",
            "state.enable()",
            "health.enable()",
        ):
            await everywhere(members, call)
        self.assertEqual((await n1(STATUS))["epoch"], epoch)
        self.assertTrue(await n1("failover.is_primary"))
        for threshold in (4, 5, 6):
            await n1(f"failover.enable(policy=FailoverPolicy(failure_threshold={threshold}))")
            self.assertEqual((await n1(STATUS))["primary_node"], "n1")
            await n1.until("failover.is_primary")
        await n1("failover.enable(FailoverRole.STANDBY)")
        await n1.until(f"{STATUS}['primary_node'] in ('n2', 'n3')")
        self.assertIn("the node of the primary stopped", (await n1(STATUS))["reason"])

    async def test_a_late_primary_is_told_that_the_role_has_another_home(self):
        n1, n2, _ = members = await self.members()
        await everywhere(members, "cluster.enable()")
        await n1("failover.enable()")
        await n1.until("failover.is_primary")
        await n2("failover.enable(FailoverRole.PRIMARY)")
        self.assertIn("home at n1: call switch_over('n2')", n2.log())

    async def test_a_move_waits_for_code_that_blocks_the_loop_of_the_primary(self):
        n1, n2, _ = members = await self.members(**POLICY)
        await self.enable(members, "PRIMARY SECONDARY STANDBY")
        # The clock is the same in all processes.
        wait = "all(time.sleep(0.01) is None for _ in iter(lambda: failover.is_primary, False))"
        self.assertTrue(
            await n1(
                f"print('{{\"result\": true}}') or {wait} and time.sleep(2) or time.monotonic()"
            )
        )
        await n2("failover.switch_over()")
        moved = time.monotonic()
        self.assertLess(json.loads(await n1.program.line())["result"], moved)

    async def test_sigterm_hands_the_role_over_and_then_has_its_usual_effect(self):
        # A lease that no test could wait for.
        n1, n2, _ = members = await self.members(FAILOVER_HEALTH_CHECK_INTERVAL=200)
        await self.enable(members, "PRIMARY SECONDARY STANDBY")
        await self.terminate(n1)
        await n2.until("failover.is_primary")

    async def test_sigterm_waits_for_an_election_to_hand_the_role_over(self):
        members = await self.members(FAILOVER_HEALTH_CHECK_INTERVAL=200)
        await everywhere(members, "cluster.enable()")
        name = await members[0].until("(await cluster.get_cluster_info())['leader_node']")
        primary, secondary, leader = sorted(members, key=lambda member: member.name == name)
        await self.enable([primary, secondary], "PRIMARY SECONDARY")
        await leader.kill()
        await self.terminate(primary)
        await leader.start()
        await leader("cluster.enable()")
        await secondary.until("failover.is_primary")

    async def test_sigterm_ends_an_idle_program_whichever_thread_receives_it(self):
        node, *_ = members = await self.members(**POLICY)
        await self.enable(members, "PRIMARY SECONDARY STANDBY")
        await node("bool(signal := __import__('signal'))")
        # A log line of the start would wake the event loop.
        await node("threading.Timer(3, signal.raise_signal, [signal.SIGTERM]).start()")
        self.assertEqual(await soon(node.program.process.wait()), -signal.SIGTERM)

    async def test_sigterm_ends_an_idle_program_in_its_second_event_loop(self):
        source = """
            import signal
            from quorate.managers import *
            configure({"CLUSTER_PORT": port})
            enable = FailoverManager.get_instance().enable
            async def idle():
                await enable()
                # No log line wakes the event loop.
                loop = asyncio.get_running_loop()
                loop.remove_reader(quorate._bridge._dispatcher_of(loop).queue.fileno())
                threading.Timer(0.5, signal.raise_signal, [signal.SIGTERM]).start()
                await asyncio.Event().wait()
            asyncio.run(enable())
            asyncio.run(idle())
        """
        program = await self.program(source, port=int(address().partition(":")[2]))
        self.assertEqual(await soon(program.process.wait()), -signal.SIGTERM)

    async def test_sigterm_ends_a_program_that_the_kernel_shields_as_process_1(self):
        source = """
            import signal
            from quorate.managers import *
            configure({"CLUSTER_PORT": port})
            async def main():
                await FailoverManager.get_instance().enable()
                # As for process 1, a signal without a handler has no effect.
                os.kill = lambda process, number: None
                signal.raise_signal(signal.SIGTERM)
                await asyncio.Event().wait()
        """
        program = await self.program(source, port=int(address().partition(":")[2]))
        self.assertEqual(await soon(program.process.wait()), 143)

    async def test_sigterm_ends_process_1_without_failover(self):
        source = """
            import signal
            from quorate.managers import *
            async def main():
                await ClusterManager.get_instance().enable(port=port)
                signal.raise_signal(signal.SIGTERM)
                await asyncio.Event().wait()
        """
        as_process_1 = "import os; os.kill = lambda process, number: None; os.getpid = lambda: 1"
        port = int(address().partition(":")[2])
        program = await self.program(source, first=as_process_1, port=port)
        self.assertEqual(await soon(program.process.wait()), 143)

    async def test_sigterm_ends_a_secondary_without_waiting_for_a_leader(self):
        n1, n2, n3 = members = await self.members(**POLICY)
        await self.enable(members, "PRIMARY SECONDARY STANDBY")
        # Waits that no test could sit out.
        await n2("vars(quorate.managers._node).update(_ELECTION_WITHIN=600, _RELEASE_WITHIN=600)")
        await asyncio.gather(n1.kill(), n3.kill())
        await self.terminate(n2)

    async def terminate(self, member):
        member.program.process.send_signal(signal.SIGTERM)
        self.assertEqual(await soon(member.program.process.wait()), -signal.SIGTERM)

    async def test_a_handler_of_the_program_replaces_the_handover(self):
        for is_first in (True, False):
            node = await self.member(f"n{is_first}")
            await node("bool(signal := __import__('signal'))")
            install = "bool(signal.signal(signal.SIGTERM, lambda *_: events.append('signal')))"
            for call in [install, "failover.enable()"][:: 1 if is_first else -1]:
                await node(call)
            node.program.process.send_signal(signal.SIGTERM)
            await node.until("events")
            self.assertTrue(await node("failover.is_primary"))

    async def test_as_primary_keeps_the_role_where_it_is_and_delays_its_moves(self):
        for mode in ("automatic", "manual"):
            await self.asyncSetUp()
            n1, n2, _ = members = await self.members(FAILOVER_MODE=mode, **POLICY)
            await self.enable(members, "PRIMARY SECONDARY STANDBY")
            for member in (n2, n1):
                await member("bool(task := asyncio.create_task(failover.as_primary(work)))")
            await n1.until("events and failover.is_primary")
            self.assertEqual(await n2("events"), [])
            with self.assertRaisesRegex(Refused, "only once"):
                await n1("failover.as_primary(work)")

            await n1("failover.enable(policy=FailoverPolicy(failure_threshold=4))")
            await n1.until("events == ['begins', 'ends', 'begins']")
            await n1.until(f"{STATUS}['secondary_nodes']")
            await n2("failover.switch_over()")
            self.assertEqual((await n1("events"))[-1], "ends")
            await n2.until("events")
            epoch = (await n2(STATUS))["epoch"]
            await self.terminate(n2)
            self.assertEqual(await n1.until("state.get_state('finished')"), epoch)
            await n1("shutdown()")
            await n1.until("task.done() and task.result() is None")

    async def test_enable_competes_again_after_as_primary_was_cancelled(self):
        node = await self.member("n1")
        await node("failover.enable()")
        await node("bool(task := asyncio.create_task(failover.as_primary(work)))")
        await node.until("events")
        await node("task.cancel()")
        await node.until("task.done() and not failover.is_primary")
        await node("failover.enable()")
        await node.until("failover.is_primary")

    async def test_a_critical_check_moves_the_role(self):
        n1, n2, _ = members = await self.members(FAILOVER_HEALTH_CHECK_INTERVAL=2)
        await self.enable(members, "PRIMARY SECONDARY STANDBY")
        await n1(
            "health.add_check('db', lambda: HealthStatus.UNHEALTHY, critical=True, every=0.05)"
        )
        await n2.until("failover.is_primary")

    async def test_the_monitoring_port_shows_what_later_calls_have_enabled(self):
        api = address()
        node = await self.member(QUORATE__API__PORT=api.partition(":")[2])
        await node("cluster.enable()")
        await node("replication.enable(consistency='strong')")
        await node("failover.enable()")
        await node.until("failover.is_primary")
        self.assertIn("<html", await fetch(f"http://{api}/"))
        self.assertEqual((await fetch(f"http://{api}/readyz")).strip(), "ready")
        self.assertRegex(await fetch(f"http://{api}/metrics"), r"quorate_failover_is_primary\S* 1")
        options = json.loads(await fetch(f"http://{api}/v1/config"))["options"]
        self.assertEqual(options["replication.consistency"]["value"], '"strong"')
