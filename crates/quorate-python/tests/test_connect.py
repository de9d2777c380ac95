"""The URLs of `connect`."""

import asyncio
import logging
import traceback

import quorate
from backends import PASSWORD, BackendCase
from support import DEADLINE, address


class Urls(BackendCase):
    async def test_a_url_names_the_token_the_nodes_and_the_cluster(self):
        token = "0123456789abcdef/0123456789abcdef"
        node = await self.node(options={"cluster.name": "shop", "cluster.client_token": token})
        self.url = f"quorate://{token}@{address()},{node.info().address}/shop\n"
        await (await self.connect()).set("k", "v")
        self.assertEqual(await node.get("k"), b"v")

    async def test_the_timeout_says_how_long_to_wait_for_a_cluster(self):
        bind = address()
        self.url = f"quorate://{bind}"
        patient = asyncio.create_task(self.connect())
        with self.assertRaises(quorate.Failed):
            await quorate.connect(bind, timeout=6)  # Longer than the default.
        await self.node(bind=bind)
        self.assertIsNone(await (await patient).get("k"))

    def test_no_argument_beside_a_url_is_ignored(self):
        for name in ("token", "tls_ca", "cluster_name"):
            with self.assertRaisesRegex(quorate.ConfigError, "write them into it"):
                quorate.connect(f"quorate://{address()}", timeout=DEADLINE, **{name: "x"})

    async def test_no_error_or_log_line_quotes_a_password(self):
        database, closed = self.database(), address()
        for target, advice in [
            (database.replace(PASSWORD, "swordfish"), "password"),
            (f"{database}_missing", "does not exist"),
            (f"{database}?sslmode=sometimes", "sslmode"),
            (f"postgresql://app:swordfish@{closed}/db", "refused"),
            (f"postgresql+asyncpg://app:swordfish@{closed}/db", "postgresql://"),
            (f"quorate://swordfish@{closed}", closed),
            (f"app:swordfish@{closed}", "postgresql://"),
            ("host=127.0.0.1 password=swordfish", "postgresql://"),
            ([database], "one string"),
        ]:
            with self.subTest(target), self.assertLogs("quorate") as logs:
                with self.assertRaisesRegex(quorate.Error, advice) as caught:
                    await quorate.connect(target, timeout=1)
                logging.getLogger("quorate").info(traceback.format_exception(caught.exception))
                self.assertNotRegex(str(logs.output), r"\bsword|fish")
