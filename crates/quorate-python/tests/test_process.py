"""Import, exit, fork, signals, the log and panics."""

import asyncio
import errno
import logging
import signal

import quorate
from quorate import _bridge, _native
from support import IS_FULL_SIZE, Case, address, soon, until


class Process(Case):
    async def test_p7_import_starts_no_thread_and_only_serve_sets_handlers(self):
        source = """
            import signal, quorate.managers
            if os.path.exists("/proc/self/task"):
                assert len(os.listdir("/proc/self/task")) == 1
            async def main():
                async with quorate.Node(data_dir="d", bind=bind) as node:
                    assert signal.getsignal(signal.SIGTERM) == signal.SIG_DFL
                    await node.serve(node.job("j", lambda run: print("serving"), every=600))
                    print("served")
                    await asyncio.Event().wait()"""
        program = await self.program(source, bind=address())
        self.assertEqual(await program.line(), "serving")
        program.process.send_signal(signal.SIGINT)
        self.assertEqual(await program.line(), "served")
        self.assertEqual((await program.exit(signal.SIGTERM))[0], -signal.SIGTERM)

    async def test_p1_p7_an_exit_under_load_stops_the_node_and_never_crashes(self):
        source = """
            import socket
            async def load():
                node = await quorate.Node(data_dir="d", bind=bind)
                async def write():
                    while True:
                        await node.set("k", "v")
                        written.set()
                await asyncio.gather(*(write() for _ in range(32)), return_exceptions=True)
            written = threading.Event()
            threading.Thread(target=asyncio.run, args=[load()], daemon=True).start()
            written.wait()"""
        # Handlers run in reverse order, so this one sees whether the port has been closed.
        first = "import atexit; atexit.register(lambda: print(socket.socket().connect_ex(port)))"
        bind = address()
        port = ("127.0.0.1", int(bind.partition(":")[2]))
        for _ in range(200 if IS_FULL_SIZE else 5):
            program = await self.program(source, first=first, bind=bind, port=port)
            code, output, errors = await program.exit()
            self.assertEqual(code, 0, errors)
            self.assertEqual(int(output), errno.ECONNREFUSED)
            self.assertNotRegex(errors, "did not stop|panic|Traceback")

    async def test_p6_a_forked_child_holds_and_releases_nothing_of_its_parent(self):
        source = """
            def sockets():
                links = [os.path.realpath(f"/dev/fd/{it}") for it in range(3, 100)]
                return {it.rpartition("/")[2] for it in links if "socket:" in it}
            async def main():
                node = await quorate.Node("n1", data_dir="n1", bind=bind, api=api)
                client = await quorate.connect(bind)
                async with node.lock("l", ttl=600) as lock:
                    if os.fork() == 0:
                        blocks = client.watch(), node.lock("m")
                        entries = [lambda it=it: it.__aenter__().send(None) for it in blocks]
                        for call in (node.info, lock.check, *entries):
                            try:
                                call()
                            except quorate.Forked as error:
                                print("quorate.sync.connect" in str(error))
                    else:
                        await asyncio.Event().wait()
                tcp = open("/proc/net/tcp").read().split() if os.path.exists("/proc/net/tcp") else []
                print([it for it in sockets() if it[8:-1] in tcp])
                time.sleep(600)"""
        bind, api = address(), address()
        parent = await self.program(source, bind=bind, api=api)
        self.assertEqual([await parent.line() for _ in range(5)], ["True"] * 4 + ["[]"])
        async with quorate.connect(bind) as client:
            with self.assertRaises(quorate.LockHeld):
                await client.lock("l", timeout=0.2).__aenter__()
        parent.process.kill()
        await until(lambda: parent.process.returncode)
        await (await self.node(bind=bind, api=api)).ready()

    async def test_p6_a_child_that_is_forked_under_serve_dies_of_sigterm(self):
        source = """
            import multiprocessing
            def work(run):
                codes = set()
                for _ in range(20):
                    child = multiprocessing.get_context("fork").Process(target=time.sleep, args=[600])
                    child.start()
                    child.terminate()
                    child.join()
                    codes.add(child.exitcode)
                print(codes)
            async def main():
                async with quorate.Node(data_dir="d", bind=bind) as node:
                    await node.serve(node.job("j", work, every=600))"""
        program = await self.program(source, bind=address())
        self.assertEqual(await program.line(), "{-15}")
        await self.succeeds(program, signal.SIGTERM)

    async def test_p6_p7_forked_clients_do_not_keep_sigterm_from_ending_a_stuck_parent(self):
        source = """
            import multiprocessing, sqlite3
            forking = multiprocessing.get_context("fork")
            def child(connected):
                quorate.sync.connect(bind, timeout=40).get("k")
                connected.release()
                time.sleep(600)
            async def work(run):
                connected = forking.Semaphore(0)
                for _ in range(4):
                    forking.Process(target=child, args=[connected]).start()
                    connected.acquire()
                databases = [sqlite3.connect(name, timeout=600) for _ in "12"]
                databases[0].execute("begin exclusive")
                print("working")
                databases[1].execute("begin exclusive")
            async def main():
                async with quorate.connect(bind, timeout=40) as cluster:
                    await cluster.serve(cluster.job(name, work, finish_within=0))"""
        bind = (await self.node()).info().address
        # Processes that shared a wake-up would race for it, and one parent might win.
        parents = [await self.program(source, bind=bind, name=name) for name in "abcd"]
        for parent in parents:
            await parent.line()
        for parent in parents:
            parent.process.terminate()
        await until(lambda: all(it.process.returncode == 128 + signal.SIGTERM for it in parents))

    async def test_a_relative_data_directory_stays_where_it_is_after_chdir(self):
        source = """
            async def main():
                options = {"storage.segment_bytes": 4096}
                async with quorate.Node(data_dir="d", bind=bind, options=options, timeout=40) as node:
                    os.makedirs("elsewhere/d")
                    os.chdir("elsewhere")
                    for _ in range(20):
                        await node.set("k", "v" * 4096)
                print(os.listdir("d"))"""
        program = await self.program(source, bind=address())
        self.assertEqual(await self.succeeds(program), "[]\n")

    async def test_p6_p8_a_watch_of_the_parent_raises_and_blocks_no_other_call(self):
        source = """
            loop = asyncio.new_event_loop()
            node = loop.run_until_complete(quorate.Node(data_dir="d", bind=bind, timeout=40))
            watch = node.watch()
            async def child():
                client = await quorate.connect(bind, timeout=40)
                ended = await asyncio.gather(watch.__aenter__(), client.get("k"), return_exceptions=True)
                print([type(it).__name__ for it in ended])
            if os.fork() == 0:
                asyncio.run(child())
            else:
                os.wait()"""
        program = await self.program(source, bind=address())
        self.assertEqual(await program.line(), "['Forked', 'NoneType']")

    async def test_p8_log_lines_reach_logging_and_dropped_ones_are_counted(self):
        with self.assertLogs("quorate", logging.INFO) as logs:
            await (await self.node()).ready()
            await until(lambda: any("became_leader" in line for line in logs.output))
        with self.assertLogs("quorate", logging.INFO) as logs:
            _native.check_environment([(f"CLUSTER_OF_OTHERS_{it}", "") for it in range(3000)])
            await until(lambda: any("dropped" in line for line in logs.output))
        self.assertLess(len(logs.output), 1100)

    async def test_p8_a_panic_becomes_an_exception(self):
        # The public API refuses an empty list before Rust can panic.
        with self.assertRaisesRegex(quorate.Unknown, "panicked"):
            await soon(_bridge.run(_native.connect([], "quorate", None, None, 5)))

    async def test_a_cancelled_start_leaves_no_node(self):
        bind = address()
        for delay in range(10):
            start = asyncio.ensure_future(
                quorate.Node("n1", data_dir=f"{self.directory}/n1", bind=bind)
            )
            await asyncio.wait([start], timeout=delay / 500)
            start.cancel()
            [started] = await asyncio.gather(start, return_exceptions=True)
            if isinstance(started, quorate.Node):
                await started.close()
        async with asyncio.timeout(40):
            while not isinstance(
                (await asyncio.gather(self.node(bind=bind), return_exceptions=True))[0],
                quorate.Node,
            ):
                await asyncio.sleep(0.05)
