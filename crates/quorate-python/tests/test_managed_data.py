"""The effect of each setting and method of the cluster, replication and state managers."""

import asyncio
import signal
import time

import quorate
from managed import ManagedCase, Refused, everywhere
from support import DEADLINE, address, until

INFO = "(await cluster.get_cluster_info())"
REPLICATION = "(await replication.get_replication_status())"

# A stall of two seconds causes no election.
LASTING_LEADER = {"QUORATE__ELECTION__TIMEOUT_MIN": 2.6, "QUORATE__ELECTION__TIMEOUT_MAX": 3}


class Data(ManagedCase):
    async def cluster(self, **config):
        """Three members that all vote, the leader first."""
        members = await self.members(**LASTING_LEADER, **config)
        await everywhere(members, "state.enable()")
        leader = await members[0].until(f"{INFO}['is_healthy'] and {INFO}['leader_node']")
        return sorted(members, key=lambda member: member.name != leader)

    async def test_the_arguments_of_enable_form_a_cluster_that_notices_a_crash(self):
        members = [await self.member(name) for name in ("a", "b", "c")]
        seeds = [address() for _ in members]
        ports = [int(seed.partition(":")[2]) for seed in seeds]
        calls = (f"cluster.enable('localhost', {port}, {seeds})" for port in ports)
        await asyncio.gather(*(member(call) for member, call in zip(members, calls, strict=True)))
        await members[0].until(f"{INFO}['is_healthy'] and {INFO}['total_nodes'] == 3")
        leader = await members[0].until("cluster.get_leader_node()")
        number = "abc".index(leader["node_id"])
        self.assertEqual(leader["port"], ports[number])
        await members.pop(number).kill()
        name = leader["node_id"]
        await members[0].until(f"{INFO}['nodes'][{name!r}] is NodeState.UNREACHABLE")
        await members[0].until(f"{INFO}['leader_node'] not in (None, {name!r})")
        info = await members[0](INFO)
        self.assertEqual(sorted(info["nodes"].values()), ["active", "leader", "unreachable"])
        self.assertFalse(info["is_healthy"])

    async def test_the_state_manager_has_ttls_and_transactions_over_objects(self):
        node = await self.member()
        await node("state.enable()")
        await node("state.set_state('a', [1], ttl_seconds=600)")
        await node("state.compare_and_swap('b', None, 2, ttl_seconds=6000)")
        self.assertEqual(
            await node("state.transact(lambda tx: tx.update('a', lambda it: it + [2]))"), [1, 2]
        )
        self.assertEqual(await node("state.get_state('a')"), [1, 2])
        self.assertAlmostEqual(await node("state.get_ttl('a')"), 600, delta=DEADLINE)
        self.assertAlmostEqual(await node("state.get_ttl('b')"), 6000, delta=DEADLINE)

    async def test_acquire_lock_may_be_called_before_the_loop_runs(self):
        source = """
            from quorate import managers
            managers.configure({"CLUSTER_PORT": port, "CLUSTER_DATA_DIR": "data"})
            state = managers.DistributedStateManager()
            run = asyncio.new_event_loop().run_until_complete
            run(state.enable())
            print(run(state.release_lock("l", run(state.acquire_lock("l", 600, 40)))))"""
        program = await self.program(source, port=int(address().partition(":")[2]))
        self.assertEqual(await self.succeeds(program), "True\n")

    async def test_the_address_is_the_one_that_the_node_listens_on(self):
        for config, arguments in [({"CLUSTER_ADDRESS": "127.0.0.2"}, ""), ({}, "'127.0.0.2'")]:
            node = await self.member(**config)
            await node(f"cluster.enable({arguments})")
            port = node.config["CLUSTER_PORT"]
            self.assertEqual((await node("cluster.get_leader_node()"))["address"], "127.0.0.2")
            async with quorate.connect(f"127.0.0.2:{port}", timeout=DEADLINE) as client:
                self.assertIsNone(await client.get("k"))

    async def test_each_consistency_level_needs_its_number_of_replicas(self):
        leader, second, third = await self.cluster(REPLICATION_CONSISTENCY="strong")
        self.assertEqual((await second(REPLICATION))["master_node"], leader.name)
        self.assertTrue(await leader("state.set_state('k', 1)"))
        await third.kill()
        with self.assertRaises(Refused):
            await leader("state.set_state('k', 2)")

        await leader("replication.enable(consistency=ConsistencyLevel.QUORUM)")
        self.assertTrue(await leader("state.set_state('k', 3)"))
        self.assertEqual(await second("state.get_state('k')"), 3)
        await leader.until(f"{REPLICATION}['nodes'][{third.name!r}]['lag_seconds'] > 0")
        # The level also applies to the clients of that node.
        bind = f"127.0.0.1:{leader.config['CLUSTER_PORT']}"
        async with quorate.connect(bind, timeout=DEADLINE) as client:
            await client.set("k", "4")

        await leader("replication.enable(consistency=ConsistencyLevel.EVENTUAL)")
        second.program.process.send_signal(signal.SIGSTOP)
        written = "await state.set_state('k', 5) and await state.get_state('k')"
        self.assertEqual(await leader(written), 5)

    async def test_a_node_without_a_leader_answers_eventual_reads_and_reports_its_lag(self):
        *others, alone = await self.cluster(REPLICATION_CONSISTENCY="eventual")
        await alone("state.set_state('k', 1)")
        await alone.until("await quorate.managers._shared.node.get_local('k')")
        await asyncio.gather(*(member.kill() for member in others))
        self.assertEqual(await alone.until("state.get_state('k')"), 1)
        status = await alone(REPLICATION)
        self.assertGreater(status.pop("nodes")[alone.name]["lag_seconds"], 0)
        expected = {"mode": "master_slave", "consistency": "eventual", "master_node": None}
        self.assertEqual(status, expected)

    async def test_the_locks_exclude_the_tasks_of_one_process_and_detect_their_deadlocks(self):
        source = """
            from quorate import managers
            state = managers.DistributedStateManager()
            async def cross(first, second, both):
                token = await state.acquire_lock(first)
                again = await state.acquire_lock(first, timeout_seconds=0)
                await both.wait()
                other = await state.acquire_lock(second, timeout_seconds=600)
                await state.release_lock(first, token)
                return again, other is not None
            async def main():
                managers.configure({"CLUSTER_PORT": port, "CLUSTER_DATA_DIR": "data"})
                await state.enable()
                both = asyncio.Barrier(2)
                ends = await asyncio.gather(cross("a", "b", both), cross("b", "a", both))
                print(sorted(ends, key=str))
                await managers.shutdown()"""
        program = await self.program(source, port=int(address().partition(":")[2]))
        self.assertEqual(await self.succeeds(program), "[(None, False), (None, True)]\n")

    async def test_multi_master_data_takes_writes_on_both_sides_and_the_keys_stay(self):
        alone, *others = members = await self.cluster()
        await alone("state.set_state('k', 'before')")
        enable = "replication.enable(ReplicationMode.MULTI_MASTER)"
        write = "[await replication.merged.{}, await replication.merged.add('n', {})]"
        await everywhere(members, enable)
        await everywhere(members, enable)
        self.assertEqual((await alone(REPLICATION))["mode"], "multi_master")
        self.assertEqual(alone.log().count("multi_master applies to"), 1)
        await alone.until("await replication.merged.at_level('strong').set('r', 'all') or True")

        # The two sides never run at the same time, so neither hears of the other's writes.
        await asyncio.gather(*(member.kill() for member in others))
        await alone(write.format("insert('s', 'minority')", 1))
        with self.assertRaises(Refused):
            await alone("replication.merged.at_level('quorum').set('other', '')")
        with self.assertRaises(Refused):
            await alone("state.get_state('k')")
        await alone.kill()
        for member in others:
            await member.start()
        await everywhere(others, enable)
        await others[0](write.format("insert('s', 'majority')", 10))
        await others[1]("replication.merged.set('r', 'latest')")

        await alone.start()
        await alone("cluster.enable()")
        await alone(enable)
        for member in members:
            await member.until("await replication.merged.count('n') == 11")
            await member.until("await replication.merged.get('r') == b'latest'")
            self.assertEqual(
                await member("replication.merged.elements('s')"), ["majority", "minority"]
            )
            self.assertEqual(await member.until("state.get_state('k')"), "before")
        await alone("replication.enable(ReplicationMode.MASTER_SLAVE)")
        with self.assertRaisesRegex(Refused, "no multi-master data"):
            await alone("replication.merged.count('n')")

    async def test_multi_master_writes_use_a_chosen_level_but_not_that_of_a_preset(self):
        alone, *others = await self.cluster(HA_PRESET="full_ha", HA_STRATEGY="active_active")
        await alone.until("await replication.merged.at_level('strong').set('r', 'all') or True")
        await asyncio.gather(*(member.kill() for member in others))
        await alone("replication.merged.set('r', 'alone')")
        await alone("replication.enable(consistency=ConsistencyLevel.QUORUM)")
        with self.assertRaises(Refused):
            await alone("replication.merged.set('r', 'refused')")

    async def test_keys_and_locks_are_shared_and_a_lock_outlasts_a_crash_by_its_ttl(self):
        n1, n2, n3 = await self.cluster()
        self.assertTrue(await n1("state.set_state('counter', 10)"))
        swap = "state.compare_and_swap(key='counter', expected=10, new_value=11)"
        self.assertEqual(sorted(await everywhere([n2, n3], swap)), [False, True])
        self.assertEqual(await n1("state.get_state('counter')"), 11)
        self.assertTrue(await n2("state.delete_state('counter')"))
        self.assertIsNone(await n3("state.get_state('counter')"))

        # Each would wait for the other's lock, so one is refused. The other waits beyond a TTL.
        first = await n2("state.acquire_lock('a', ttl_seconds=6)")
        second = await n3("state.acquire_lock('b', ttl_seconds=6)")
        began = time.monotonic()
        crossed = n2("state.acquire_lock('b', 6, 7)"), n3("state.acquire_lock('a', 6, 7)")
        self.assertEqual(await asyncio.gather(*crossed), [None, None])
        self.assertGreater(time.monotonic() - began, 6.5)
        self.assertEqual((n2.log() + n3.log()).count("would cause a deadlock"), 1)
        self.assertTrue(await n2(f"state.release_lock('a', {first})"))
        self.assertGreater(await n1("state.acquire_lock('a', timeout_seconds=0)"), first)

        killed = time.monotonic()
        await n3.kill()
        third = await n1("state.acquire_lock('b', timeout_seconds=25)")
        self.assertGreater(third, second)
        self.assertGreater(time.monotonic() - killed, 2)

        # A release returns only when others can have the lock, so it waits for a majority.
        await n2.kill()
        began = time.monotonic()
        await n1(f"state.release_lock('b', {third})")
        self.assertGreater(time.monotonic() - began, 1)

    async def test_a_paused_holder_loses_no_deposit_and_can_lock_again(self):
        paused, other, _ = members = await self.members()
        await everywhere(members, "state.enable()")
        lock_id = await paused.until("state.acquire_lock('account', ttl_seconds=5)")
        paused.program.process.send_signal(signal.SIGSTOP)
        later_id = await other.until("state.acquire_lock('account', ttl_seconds=600)")
        await other.until("state.set_state('balance', 500)")
        await other(f"state.release_lock('account', {later_id})")
        paused.program.process.send_signal(signal.SIGCONT)

        await paused.until("state.get_state('balance')")
        with self.assertRaisesRegex(Refused, "LockLost|Unknown"):
            await paused("state.set_state('balance', 10)")
        self.assertFalse(await paused(f"state.release_lock('account', {lock_id})"))
        await paused.until("state.acquire_lock('account', ttl_seconds=600)")
        self.assertEqual(await paused.until("state.get_state('balance')"), 500)
        await paused.until("state.set_state('balance', 510)")

    async def test_a_cluster_forms_only_with_its_minimum_of_nodes(self):
        n1, n2, _ = await self.members(HA_MIN_NODES=2)
        await everywhere([n1, n2], "cluster.enable()")
        await n1.until(f"{INFO}['leader_node']")
        n1, n2, n3 = await self.members(HA_MIN_NODES=3)
        self.assertEqual(
            await everywhere([n1, n2], f"await cluster.enable() or {INFO}['leader_node']"),
            [None] * 2,
        )
        await until(lambda: "Are a majority" in n1.log())
        await n3("cluster.enable()")
        await n1.until(f"{INFO}['leader_node']")
