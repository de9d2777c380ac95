"""The effect of the managers' switches, presets and strategies, and of the health monitor."""

import asyncio

import quorate
from managed import ManagedCase, Refused, everywhere
from quorate.managers import PHASE5_PRESETS, ComponentType
from support import address

HEALTH = "(await health.get_overall_health())"


class Health(ManagedCase):
    async def test_the_results_of_checks_make_up_the_overall_health(self):
        node = await self.member()
        await node("health.enable()")
        self.assertEqual((await node(HEALTH))["status"], "healthy")
        await node("(results := dict.fromkeys(ComponentType, HealthStatus.HEALTHY))")
        settings = "type=kind, critical=kind == 'database', every=0.05, timeout=10"
        await node(
            f"[health.add_check(kind, lambda kind=kind: results[kind], {settings}) for kind in results]"
        )
        await node.until(f"{HEALTH}['healthy'] == 8")
        overall = await node(HEALTH)
        self.assertEqual(overall["total_components"], 8)
        self.assertEqual(
            [overall["components"][it]["type"] for it in ComponentType], [*ComponentType]
        )
        for kind, result, status in [
            ("cache", "DEGRADED", "DEGRADED"),
            ("cache", "UNHEALTHY", "DEGRADED"),
            ("database", "UNHEALTHY", "UNHEALTHY"),
        ]:
            await node(f"results.update({kind}=HealthStatus.{result})")
            await node.until(f"{HEALTH}['components'][{kind!r}]['status'] is HealthStatus.{result}")
            self.assertEqual((await node(HEALTH))["status"], status.lower())
        self.assertEqual((await node(HEALTH))["healthy"], 6)
        await node(
            "health.add_check('database', lambda: HealthStatus.UNKNOWN, critical=True, every=0.05)"
        )
        await node.until(f"'returned unknown' in {HEALTH}['components']['database']['detail']")
        self.assertEqual((await node(HEALTH))["status"], "unknown")

    async def test_a_recovery_runs_only_if_it_is_enabled(self):
        for is_enabled in (True, False):
            node = await self.member(HEALTH_RECOVERY_ENABLED=is_enabled)
            await node("health.enable()")
            await node("(runs := [], repairs := [])")
            # It must work once, because a new component has 30 s to start.
            check = "lambda: runs.append(1) or len(runs) < 5"
            await node(
                f"health.add_check('db', {check}, recover=lambda: repairs.append(1), every=0.02)"
            )
            await node.until("repairs" if is_enabled else "len(runs) > 50")
            self.assertEqual(bool(await node("repairs")), is_enabled)

    async def test_checks_wait_for_enable_if_the_monitor_is_off(self):
        configured = {"QUORATE__HEALTH__CHECKS": "shell={ exec = 'true' }"}
        node = await self.member(HEALTH_MONITOR_ENABLED=False, **configured)
        await node("cluster.enable()")
        await node("health.add_check('db', lambda: True, every=0.05)")
        self.assertIn("HEALTH_MONITOR_ENABLED is false", node.log())
        self.assertEqual(list((await node(HEALTH))["components"]), ["n1"])
        await node("health.enable()")
        await node.until(f"{HEALTH}['healthy'] == 3")


class Switches(ManagedCase):
    async def test_a_feature_that_is_off_is_refused_or_reported(self):
        for config, call, error in [
            ({"CLUSTER_ENABLED": False}, "cluster.enable()", "CLUSTER_ENABLED"),
            (
                {"CLUSTER_ENABLED": True, "DISTRIBUTED_STATE_ENABLED": False},
                "state.enable()",
                "DISTRIBUTED_STATE_ENABLED is false",
            ),
            ({"HA_STRATEGY": "active_active"}, "failover.enable()", "HA_STRATEGY"),
            (
                PHASE5_PRESETS["full_ha"] | {"HA_STRATEGY": "active_active"},
                "replication.enable('master_slave')",
                "HA_STRATEGY",
            ),
            (
                {"HA_STRATEGY": "active_passive"},
                "replication.enable('multi_master')",
                "HA_STRATEGY",
            ),
        ]:
            with self.subTest(config), self.assertRaisesRegex(Refused, f"ConfigError: .*{error}"):
                await (await self.member(**config))(call)
        own = address()
        port = own.partition(":")[2]
        node = await self.member(
            REPLICATION_ENABLED=False, CLUSTER_PORT=port, CLUSTER_SEED_NODES=[own], HA_MIN_NODES=1
        )
        await node("cluster.enable()")
        self.assertIn("REPLICATION_ENABLED=false has no effect", node.log())

    async def test_the_settings_alone_enable_a_primary_or_multi_master_data(self):
        for config in ({"FAILOVER_ENABLED": True}, {"HA_STRATEGY": "active_passive"}):
            node = await self.member(**config)
            await node("cluster.enable()")
            await node.until("failover.is_primary")
        for config in ({"REPLICATION_MODE": "multi_master"}, {"HA_STRATEGY": "active_active"}):
            node = await self.member(REPLICATION_ENABLED=True, **config)
            await node("cluster.enable()")
            await node("replication.merged.add('n')")
            self.assertEqual(
                await node("[await replication.merged.count('n'), failover.is_primary]"), [1, False]
            )


class Presets(ManagedCase):
    async def test_the_keys_of_a_preset_say_what_its_name_does(self):
        def options(config):
            found = dict(quorate.Node(config=config, data_dir="d", seeds=["127.0.0.1:1"]).options)
            return {
                name: found[name]
                for name in found
                if name.startswith(("failover", "replication", "state"))
            }

        for name, preset in PHASE5_PRESETS.items():
            spelled_out = {key: value for key, value in preset.items() if key != "HA_PRESET"}
            self.assertEqual(options(spelled_out), options({"HA_PRESET": name}))
            self.assertEqual(preset["HA_MIN_NODES"], 2 if name == "simple_failover" else 3)
            self.assertTrue(preset["HEALTH_MONITOR_ENABLED"] and preset["HEALTH_RECOVERY_ENABLED"])

    async def test_other_settings_override_a_preset(self):
        node = await self.member(
            FAILOVER_MODE="manual", HA_MIN_NODES=1, HA_STRATEGY="active_active"
        )
        await node("configure(load_user_config() | PHASE5_PRESETS['full_ha'])")
        config = await node("load_user_config()")
        self.assertEqual(
            (config["FAILOVER_MODE"], config["HEALTH_MONITOR_ENABLED"]), ("manual", True)
        )
        self.assertFalse(
            await node(
                "quorate.Node(config=load_user_config(), data_dir='d').options['failover.enabled']"
            )
        )
        await node("configure({'HA_PRESET': 'full_ha', 'HA_STRATEGY': 'active_active'})")
        self.assertEqual(await node("load_user_config()['REPLICATION_MODE']"), "multi_master")
        await node(f"configure({config})")
        await node("cluster.enable()")
        self.assertEqual(
            (await node("replication.get_replication_status()"))["mode"], "multi_master"
        )

    async def test_configure_keeps_the_arguments_of_enable(self):
        node = await self.member()
        port = int(address().partition(":")[2])
        await node(f"cluster.enable('127.0.0.1', {port})")
        await node("configure(load_user_config() | {'FAILOVER_RECOVERY_WAIT_TIME': 30})")
        await node("failover.enable()")
        self.assertNotIn("restarting", node.log())

    async def test_a_new_secret_takes_effect(self):
        token = "QUORATE__CLUSTER__CLIENT_TOKEN"
        node = await self.member(**{token: "the old token of this test"})
        await node("cluster.enable()")
        await node(f"configure(load_user_config() | {{{token!r}: 'the new token of this test'}})")
        await node("cluster.enable()")
        self.assertIn("restarting the node, because cluster.client_token has changed", node.log())

    async def test_threads_may_enable_at_the_same_time(self):
        node = await self.member()
        enable = "asyncio.to_thread(lambda: asyncio.run(state.enable()))"
        await node(f"await asyncio.gather(*({enable} for _ in range(4)))")
        await node("state.set_state('key', 1)")

    async def test_each_preset_elects_a_primary_and_only_a_pair_warns(self):
        for name, count in [("simple_failover", 2), ("full_ha", 3), ("distributed", 5)]:
            await self.asyncSetUp()
            members = await self.members(count, **PHASE5_PRESETS[name])
            self.assertTrue(await members[0]("load_user_config()['HEALTH_MONITOR_ENABLED']"))
            roles = ["PRIMARY"] + ["SECONDARY"] * (count - 1)
            calls = (f"failover.enable(FailoverRole.{role})" for role in roles)
            await asyncio.gather(
                *(member(call) for member, call in zip(members, calls, strict=True))
            )
            await members[0].until(f"(await cluster.get_cluster_info())['total_nodes'] == {count}")
            await members[0].until("(await failover.get_failover_status())['primary_node']")
            await everywhere(members, "health.enable()")
            self.assertEqual("add a third node" in members[0].log(), count == 2)
            await asyncio.gather(*(member.kill() for member in members))
