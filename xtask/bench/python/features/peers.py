"""The same features in etcd, Redis and plain SQL, each in the way that its users would write them."""

import asyncio
import importlib
from typing import Any

from loads import HOLD, HOUR, SETTLE, TURNS, Load, Order, Timer, changed

# Each process imports only its own peer, and a check of the types needs none of them.


def _dump(order: Order) -> bytes:
    """With the check that quorate makes too."""
    text = order.model_dump_json()
    Order.model_validate_json(text)
    return text.encode()


class Etcd:
    def __init__(self, address: str) -> None:
        self._address = address

    async def connect(self) -> None:
        host, port = self._address.split(":")
        options = {"grpc.max_receive_message_length": -1}
        self._etcd = importlib.import_module("aetcd").Client(host, int(port), options=options)
        self._ops = self._etcd.transactions
        await self._etcd.connect()

    async def get(self, load: Load, timer: Timer) -> None:
        for _ in timer:
            assert await self._etcd.get(load.key.encode())

    async def set(self, load: Load, timer: Timer) -> None:
        for _ in timer:
            await self._etcd.put(load.key.encode(), load.value.encode())

    async def touch(self, load: Load, timer: Timer) -> None:
        """The leader renews a lease in its memory, without a write."""
        lease = await self._etcd.lease(HOUR)
        await self._etcd.put(load.key.encode(), load.value.encode(), lease=lease)
        for _ in timer:
            await lease.refresh()

    async def typed(self, load: Load, timer: Timer) -> None:
        order = load.order()
        for _ in timer:
            await self._etcd.put(load.key.encode(), _dump(order))

    async def _read(self, keys: list[str]) -> Any:
        _, found = await self._etcd.transaction([], [self._ops.get(it.encode()) for it in keys], [])
        return [item for (item,) in found]

    async def transact(self, load: Load, timer: Timer) -> None:
        for _ in timer:
            found = await self._read(load.keys)
            same = [self._ops.mod(it.key) == it.mod_revision for _value, it in found]
            writes = [self._ops.put(it.key, changed(value)) for value, it in found]
            assert (await self._etcd.transaction(same, writes, []))[0]

    update = transact

    async def get_many(self, load: Load, timer: Timer) -> None:
        for _ in timer:
            await asyncio.gather(*map(self._read, load.batches()))

    async def list(self, load: Load, timer: Timer) -> None:
        for _ in timer:
            found = {it.key: it.value for it in await self._etcd.get_prefix(load.prefix.encode())}
            assert len(found) == load.size

    mirror = list

    async def watch(self, load: Load, timer: Timer) -> None:
        watches = [await self._etcd.watch_prefix(load.prefix.encode()) for _ in range(load.size)]
        streams = [aiter(it) for it in watches]
        for _ in timer:
            write = self._etcd.put(load.key.encode(), load.value.encode())
            await asyncio.gather(write, *map(anext, streams))
        for watch in watches:
            await watch.cancel()

    async def backlog(self, load: Load, timer: Timer) -> None:
        watch = await self._etcd.watch_prefix(load.prefix.encode())
        changes = aiter(watch)
        for _ in timer:
            for keys in load.batches():
                writes = [self._ops.put(it.encode(), load.value.encode()) for it in keys]
                await self._etcd.transaction([], writes, [])
            await asyncio.sleep(SETTLE)
            timer.restart_step()
            for _key in load.keys:
                await anext(changes)
        await watch.cancel()

    async def lock(self, load: Load, timer: Timer) -> None:
        async def take(name: str) -> None:
            async with self._etcd.lock(f"held/{name}".encode(), 60):
                pass

        for _ in timer:
            await asyncio.gather(*map(take, load.keys))


class Redis:
    def __init__(self, url: str) -> None:
        self._redis = importlib.import_module("redis.asyncio").from_url(url, max_connections=1000)

    async def fill(self, load: Load) -> None:
        values = dict.fromkeys(load.keys, load.value)
        await self._redis.mset(values)
        await self._redis.hset(load.prefix, mapping=values)

    async def get(self, load: Load, timer: Timer) -> None:
        for _ in timer:
            assert await self._redis.get(load.key)

    async def set(self, load: Load, timer: Timer) -> None:
        for _ in timer:
            await self._redis.set(load.key, load.value)

    async def touch(self, load: Load, timer: Timer) -> None:
        for _ in timer:
            assert await self._redis.expire(load.key, HOUR)

    async def typed(self, load: Load, timer: Timer) -> None:
        order = load.order()
        for _ in timer:
            await self._redis.set(load.key, _dump(order))

    async def transact(self, load: Load, timer: Timer) -> None:
        for _ in timer:
            async with self._redis.pipeline() as pipe:
                await pipe.watch(*load.keys)
                values = map(changed, await pipe.mget(load.keys))
                pipe.multi()
                await pipe.mset(dict(zip(load.keys, values, strict=True))).execute()

    update = transact

    async def get_many(self, load: Load, timer: Timer) -> None:
        for _ in timer:
            assert all(await self._redis.mget(load.keys))

    async def list(self, load: Load, timer: Timer) -> None:
        for _ in timer:
            assert len(await self._redis.hgetall(load.prefix)) == load.size

    async def lock(self, load: Load, timer: Timer) -> None:
        async def take(name: str) -> None:
            async with self._redis.lock(f"lock/{name}", timeout=60):
                pass

        for _ in timer:
            await asyncio.gather(*map(take, load.keys))

    async def merged(self, load: Load, timer: Timer) -> None:
        for _ in timer:
            await asyncio.gather(*(self._redis.incr(f"count/{key}") for key in load.keys))


class Sql:
    _UPSERT = "INSERT INTO kv VALUES ($1, $2) ON CONFLICT (k) DO UPDATE SET v = excluded.v"
    _SELECT = "SELECT k, v FROM kv WHERE k = ANY($1)"

    def __init__(self, url: str) -> None:
        self._url = url

    async def _open(self) -> Any:
        return await importlib.import_module("asyncpg").connect(self._url)

    async def connect(self) -> None:
        self._sql = await self._open()
        await self._sql.execute('CREATE TABLE kv (k text COLLATE "C" PRIMARY KEY, v bytea)')

    async def fill(self, load: Load) -> None:
        rows = [(key, load.value.encode()) for key in load.keys]
        await self._sql.copy_records_to_table("kv", records=rows)
        await self._sql.execute("ANALYZE kv")

    async def get(self, load: Load, timer: Timer) -> None:
        for _ in timer:
            assert await self._sql.fetchval("SELECT v FROM kv WHERE k = $1", load.key)

    async def set(self, load: Load, timer: Timer) -> None:
        for _ in timer:
            await self._sql.execute(self._UPSERT, load.key, load.value.encode())

    async def typed(self, load: Load, timer: Timer) -> None:
        order = load.order()
        for _ in timer:
            await self._sql.execute(self._UPSERT, load.key, _dump(order))

    async def transact(self, load: Load, timer: Timer) -> None:
        for _ in timer:
            async with self._sql.transaction():
                rows = await self._sql.fetch(f"{self._SELECT} FOR UPDATE", load.keys)
                await self._sql.executemany(self._UPSERT, [(k, changed(v)) for k, v in rows])

    update = transact

    async def get_many(self, load: Load, timer: Timer) -> None:
        for _ in timer:
            assert len(await self._sql.fetch(self._SELECT, load.keys)) == load.size

    async def list(self, load: Load, timer: Timer) -> None:
        select = "SELECT k, v FROM kv WHERE k >= $1 AND k < $1 || '~' ORDER BY k"
        for _ in timer:
            assert len(dict(await self._sql.fetch(select, load.prefix))) == load.size

    async def watch(self, load: Load, timer: Timer) -> None:
        queues: list[asyncio.Queue[object]] = [asyncio.Queue() for _ in range(load.size)]

        def pass_on(*notification: object) -> None:
            for queue in queues:
                queue.put_nowait(notification)

        listener = await self._open()
        await listener.add_listener("changes", pass_on)
        write = f"WITH written AS ({self._UPSERT}) SELECT pg_notify('changes', $1)"
        for _ in timer:
            written = self._sql.execute(write, load.key, load.value.encode())
            await asyncio.gather(written, *(queue.get() for queue in queues))
        await listener.close()

    async def lock(self, load: Load, timer: Timer) -> None:
        for _ in timer:
            for function in ("pg_advisory_lock", "pg_advisory_unlock"):
                await self._sql.execute(f"SELECT {function}(generate_series(1, $1))", load.size)

    async def hand_over(self, load: Load, timer: Timer) -> None:
        async def take_turns(client: Any) -> None:
            for _ in range(TURNS):
                await client.execute("SELECT pg_advisory_lock(1)")
                await asyncio.sleep(HOLD)
                await client.execute("SELECT pg_advisory_unlock(1)")

        clients = [await self._open() for _ in range(load.size)]
        for _ in timer:
            await asyncio.gather(*map(take_turns, clients))
        for client in clients:
            await client.close()
