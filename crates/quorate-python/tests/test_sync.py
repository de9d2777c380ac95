"""The blocking client, and `python -m quorate`."""

import asyncio
import inspect
import signal
import socket
import time
from unittest import mock

import quorate
import quorate.sync
from support import DEADLINE, IS_FULL_SIZE, Case, address, soon, until


class Blocking(Case):
    async def sidecar(self):
        bind = address()
        program = await self.python("-m", "quorate", CLUSTER_PORT=bind.partition(":")[2])
        await program.logs("its data is in quorate-data/")
        return program, bind

    async def test_p6_forked_workers_reconnect_and_exclude_each_other(self):
        node, bind = await self.sidecar()
        source = """
            cluster = quorate.sync.connect(bind, timeout=40)
            cluster.json.set("n", 0)
            for _ in range(3):
                if os.fork() == 0:
                    for _ in range(20):
                        with cluster.lock("l", timeout=40) as lock:
                            lock.state.json.set("n", cluster.json.get("n") + 1)
                    sys.exit()
            print([os.wait()[1] for _ in range(3)], cluster.json.get("n"))"""
        self.assertEqual(
            await self.succeeds(await self.program(source, bind=bind)), "[0, 0, 0] 60\n"
        )
        await self.succeeds(node, signal.SIGTERM)

    async def test_p6_a_child_can_use_a_property_that_a_thread_was_in_at_the_fork(self):
        source = """
            def pause(frame, event, _):
                if event == "call" and frame.f_code.co_name == "json":
                    is_inside.set()
                    threading.Event().wait()
            cluster, is_inside = quorate.sync.connect(bind), threading.Event()
            threading.Thread(target=lambda: sys.setprofile(pause) or cluster.json, daemon=True).start()
            is_inside.wait()
            if os.fork() == 0:
                print(type(cluster.json).__name__)"""
        self.assertEqual(await (await self.program(source, bind=address())).line(), "JsonKeys")

    async def test_p7_ctrl_c_ends_a_wait_and_gives_up_its_place(self):
        node = await self.node()
        source = """
            cluster = quorate.sync.connect(bind)
            cluster.get("k")
            try:
                threading.Timer(0.3, print, ["waiting"]).start()
                with cluster.lock("l", ttl=600, timeout=600):
                    print("locked")
            except KeyboardInterrupt:
                print("interrupted")
            time.sleep(600)"""
        async with node.lock("l"):
            program = await self.program(source, bind=node.info().address)
            self.assertEqual(await program.line(), "waiting")
            program.process.send_signal(signal.SIGINT)
            self.assertEqual(await program.line(), "interrupted")
        async with node.lock("l", timeout=DEADLINE):
            pass

    async def test_p2_a_blocking_holder_learns_of_its_loss(self):
        node, bind = await self.sidecar()
        source = """
            with quorate.sync.connect(bind).lock("l", ttl=2) as lock:
                print("locked")
                while lock.is_held:
                    time.sleep(0.01)"""
        holder = await self.program(source, bind=bind)
        self.assertEqual(await holder.line(), "locked")
        await node.exit(signal.SIGKILL)
        self.assertIn("quorate.LockLost", (await holder.exit())[2])

    async def test_an_outage_delays_the_end_of_a_block_only_briefly(self):
        node, bind = await self.sidecar()
        source = """
            with quorate.sync.connect(bind).lock("l", ttl=600, timeout=600):
                print("locked")
                input()"""
        holder = await self.program(source, bind=bind)
        self.assertEqual(await holder.line(), "locked")
        await node.exit(signal.SIGKILL)
        holder.go()
        await self.succeeds(holder)

    async def test_p7_the_exit_lets_a_run_finish(self):
        node = await self.node()
        source = """
            def work(run):
                began.set()
                while not run.is_ending:
                    time.sleep(0.01)
                time.sleep(2)
                run.state.set("k", "finished")
            began = threading.Event()
            quorate.sync.connect(bind).job("j", work, every=600).start()
            began.wait()"""
        await self.succeeds(await self.program(source, bind=node.info().address))
        self.assertEqual(await node.get("k"), b"finished")

    async def test_a_blocking_call_in_a_running_loop_is_refused(self):
        with self.assertRaisesRegex(quorate.Failed, "use `await`"):
            quorate.sync.connect(address()).get("k")

    async def test_a_dropped_client_closes_its_socket_without_the_garbage_collector(self):
        source = """
            import gc
            gc.disable()
            def files():
                return len(os.listdir("/dev/fd"))
            def use():
                cluster = quorate.sync.connect(bind, timeout=40)
                with cluster.lock("l", timeout=40) as lock, cluster.watch():
                    lock.state.json.set("k", cluster.json.get("k"))
                cluster.json.set("k", 1)
            use()
            before = files()
            for _ in range(30):
                use()
            while files() > before + 2:  # The log thread may open its queue late.
                time.sleep(0.01)"""
        await self.succeeds(await self.program(source, bind=(await self.node()).info().address))

    async def test_a_test_can_patch_the_json_calls(self):
        cluster = quorate.sync.connect(address())
        with mock.patch.object(cluster.json, "get", return_value=7):
            self.assertEqual(cluster.json.get("k"), 7)

    async def test_a_log_handler_that_exits_stops_neither_the_log_nor_a_job(self):
        source = """
            import logging
            class Exits(logging.Handler):
                def emit(self, record):
                    lines.append(record.getMessage())
                    sys.exit(1)
            def work(run):
                runs.append(run)
                raise OSError
            lines, runs = [], []
            logging.getLogger("quorate").addHandler(Exits())
            quorate.sync.connect(bind, timeout=40).job("j", work, every=0.1).start()
            while len(runs) < 2 or sum("will be retried" in line for line in lines) < 2:
                time.sleep(0.01)"""
        await self.succeeds(await self.program(source, bind=(await self.node()).info().address))

    async def test_a_lock_decorates_a_function_and_connects_only_when_that_is_called(self):
        bind = address()
        cluster = quorate.sync.connect(bind, timeout=DEADLINE)

        @cluster.lock("l")
        def enter_again():
            with self.assertRaises(quorate.LockHeld), cluster.lock("l", timeout=0):
                pass
            return "result"

        await self.node(bind=bind)
        self.assertEqual([await asyncio.to_thread(enter_again) for _ in "12"], ["result"] * 2)

    async def test_p3_an_interrupted_watch_loses_no_change(self):
        source = """
            import signal
            cluster = quorate.sync.connect(bind, timeout=40)
            def interrupt(*_):
                cluster.set("k", "during the handler")
                raise KeyboardInterrupt
            signal.signal(signal.SIGALRM, interrupt)
            with cluster.watch("k") as changes:
                try:
                    signal.setitimer(signal.ITIMER_REAL, 0.2)
                    next(changes)
                except KeyboardInterrupt:
                    cluster.delete("k")
                print([next(changes).value for _ in "12"])
                threading.Timer(0.2, changes.__exit__).start()
                print(list(changes))"""
        program = await self.program(source, bind=(await self.node()).info().address)
        self.assertEqual(await self.succeeds(program), "[b'during the handler', None]\n[]\n")


# The locks last for an hour, so only a release frees them. The exceptions are kept, as by an error
# reporter, and with them the variables of all frames that they have passed.
INTERRUPTED = """
cluster = quorate.sync.connect(bind, timeout=40)
class Limit(Exception):
    pass
def hold(name):
    request = cluster.lock(name, ttl=3600, timeout=40)
    with request as lock:
        lock.check()
hold("first")
kept, names = [], []
"""
ALL_ARE_FREE = """
cluster.set("no fence", "is left")
for name in names:
    hold(name)
print(len(kept))
"""


class Interrupts(Case):
    async def interrupt(self, source, **names):
        node = await self.node()
        source = INTERRUPTED + inspect.cleandoc(source) + ALL_ARE_FREE
        program = await self.program(source, bind=node.info().address, **names)
        async with asyncio.timeout(600):
            output, errors = await program.process.communicate()
        self.assertEqual((program.process.returncode, errors.decode()), (0, ""))
        return int(output)

    async def test_p3_no_signal_at_a_random_moment_strands_a_lock(self):
        source = """
            import random, signal
            def expire(_, frame):
                # A signal may arrive after its timer was cancelled, outside of the `try` below.
                if frame.f_back:
                    raise Limit
            signal.signal(signal.SIGALRM, expire)
            began = time.monotonic()
            for _ in range(50):
                hold("first")
            usual = (time.monotonic() - began) / 50
            while len(kept) < count:
                names.append(f"l{len(names)}")
                try:
                    signal.setitimer(signal.ITIMER_REAL, random.uniform(1e-6, usual))
                    hold(names[-1])
                    signal.setitimer(signal.ITIMER_REAL, 0)
                except Limit as error:
                    kept.append(error)"""
        count = 10_000 if IS_FULL_SIZE else 1_000
        self.assertEqual(await self.interrupt(source, count=count), count)
        print(f"{count} interrupts stranded no lock")

    async def test_p3_no_exception_at_any_call_strands_a_lock(self):
        """Python handles signals at the start of a function, and after each native call."""
        source = """
            def fail_at(step):
                steps = iter(range(1000))
                def profile(frame, event, _):
                    if event in ("call", "c_return") and next(steps) == step:
                        raise Limit
                return profile
            while len(kept) == len(names):
                names.append(f"l{len(names)}")
                try:
                    sys.setprofile(fail_at(len(kept)))
                    hold(names[-1])
                    sys.setprofile(None)
                except Limit as error:
                    kept.append(error)"""
        self.assertGreater(await self.interrupt(source), 20)


def calls_of(kind):
    """The public names of a class, with the parameters of its methods."""
    members = {name: getattr(kind, name) for name in dir(kind) if not name.startswith("_")}
    return {
        name: [
            (it.name, it.kind, it.default) for it in inspect.signature(member).parameters.values()
        ]
        if callable(member)
        else None
        for name, member in members.items()
    }


class BothApis(Case):
    async def test_they_offer_the_same_calls(self):
        for name in ("Client", "Keys", "JsonKeys", "Lock", "Run", "Watch", "Collection", "Scan", "Tx"):
            awaited = calls_of(getattr(quorate, name))
            awaited.pop("in_thread", None)
            self.assertEqual(calls_of(getattr(quorate.sync, name)), awaited, name)

    async def errors_of(self, bind, body, **settings):
        """Runs `body` with each API. Returns the exception, which must be the same."""
        awaited = f"async with quorate.connect(bind, **settings) as cluster:\n    {body}"
        blocking = awaited.replace("async ", "").replace("await ", "")
        blocking = blocking.replace("quorate.connect", "quorate.sync.connect")
        source = "async def main():\n    " + awaited.replace("\n", "\n    ")
        errors = []
        for program in (source, blocking):
            _, _, text = await (await self.program(program, bind=bind, settings=settings)).exit()
            errors.append(text.strip().rpartition("\n")[2])
        self.assertEqual(*(error.partition("held by")[0] for error in errors))
        self.assertNotRegex(errors[0], "::|lock service")
        return errors[0]

    async def test_they_raise_the_same_errors(self):
        node = await self.node()
        bind = node.info().address
        async with node.lock("busy"):
            for body, error in [
                ("async with cluster.lock('busy', timeout=0): pass", 'LockHeld: .*lock "busy"'),
                ("await cluster.set('k', 1)", "TypeError: .*model_dump_json"),
                ("await cluster.json.set('k', object())", "TypeError: .*use a collection"),
                ("await cluster.set('k', bytes(9_000_000))", "Failed: "),
                ("cluster.job('j', print, attempts=0)", "ValueError: attempts must be"),
                ("cluster.job('j', print, cron='*/90 * * * *')", "ConfigError: .*use `every`"),
            ]:
                with self.subTest(body):
                    self.assertRegex(await self.errors_of(bind, body, timeout=DEADLINE), error)

    async def test_closing_a_client_ends_its_watches(self):
        node, client = await self.links()
        cluster = quorate.sync.connect(node.info().address, timeout=DEADLINE)
        blocking = await asyncio.to_thread(cluster.watch().__enter__)
        async with client.watch() as awaited:
            readers = asyncio.gather(asyncio.to_thread(list, blocking), anext(awaited, "ended"))
            await asyncio.to_thread(cluster.close)
            await client.close()
            try:
                self.assertEqual(await soon(readers), [[], "ended"])
            finally:
                blocking.__exit__()

    async def test_a_run_that_is_left_behind_does_not_see_its_watch_end_normally(self):
        node, steps = await self.node(), []
        cluster = quorate.sync.connect(node.info().address, timeout=DEADLINE)

        def work(run):
            with cluster.watch("approved") as watch:
                steps.append("waiting")
                try:
                    steps.append(next(watch, "ended"))
                except quorate.Failed:
                    steps.append("failed")
                    raise

        await asyncio.to_thread(cluster.job("j", work, every=3600, finish_within=0).start)
        await until(lambda: steps)
        await asyncio.to_thread(cluster.close)
        await until(lambda: len(steps) > 1)
        self.assertEqual(steps, ["waiting", "failed"])

    async def test_their_timeout_limits_connecting(self):
        bind = address()
        error = await self.errors_of(bind, "await cluster.get('k')", timeout=0.1)
        self.assertRegex(error, "Failed: no node can be reached")
        # A lower bound can't be missed on a slow machine, and it is above the default of Rust.
        with socket.create_server(("127.0.0.1", int(bind.partition(":")[2]))):
            began = time.monotonic()
            with self.assertRaises(quorate.Failed):
                await quorate.connect(bind, timeout=6)
            self.assertGreater(time.monotonic() - began, 5.9)

    async def test_p2_a_lost_lock_is_reported_even_if_the_body_raises(self):
        for error, raised in [(OSError(), quorate.LockLost), (SystemExit(), SystemExit)]:
            node = await self.node(raised.__name__)
            cluster = quorate.sync.connect(node.info().address, timeout=DEADLINE)
            is_held = asyncio.Event()

            def hold(loop, cluster=cluster, is_held=is_held, error=error):
                try:
                    with cluster.lock("l", ttl=2, timeout=DEADLINE) as lock:
                        self.assertFalse(lock.ends(0.01))
                        loop.call_soon_threadsafe(is_held.set)
                        self.assertTrue(lock.ends())
                        raise error
                except (quorate.LockLost, SystemExit) as outcome:
                    return outcome

            holder = asyncio.create_task(asyncio.to_thread(hold, asyncio.get_running_loop()))
            await soon(is_held.wait())
            await node.close()
            caught = await soon(holder)
            self.assertIsInstance(caught, raised)
            self.assertIs(caught.__cause__ or caught, error)
