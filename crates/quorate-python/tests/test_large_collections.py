"""Pages, streams, counts, reads of many keys, parts, prefix deletes and changes, in both APIs."""

import asyncio
from dataclasses import dataclass

import quorate
from backends import BackendCase, blocking, on_each_backend


@dataclass
class Order:
    cents: int


def keys_of(rows):
    return [row.key for row in rows]


class Awaited(BackendCase):
    @on_each_backend
    async def test_pages_follow_their_cursor_and_a_part_sees_only_its_rows(self, state):
        orders = state.collection("order/", Order, ttl=6000)
        acme = orders.sub("acme")
        for key in "abc":
            await acme.set(key, Order(ord(key)))
        await orders.sub("acme/eu").set("x", Order(0))
        self.assertIsNotNone(await state.get("order/acme%2Feu/x"))

        newest = await acme.scan().reverse().page(2)
        self.assertEqual((keys_of(newest.rows), newest.rows[0].value), (["c", "b"], Order(99)))
        self.assert_ttl(newest.rows[0].ttl, 6000)
        rest = await acme.scan().after(newest.next).reverse().page(2)
        self.assertEqual((keys_of(rest.rows), rest.next), (["a"], None))
        self.assertEqual(await acme.get_many(key for key in "cxa"), [Order(99), None, Order(97)])
        self.assertEqual((await acme.count(), await acme.clear(), await orders.count()), (3, 3, 1))

    @on_each_backend
    async def test_a_stream_continues_past_a_bad_value_and_a_cancellation(self, state):
        await asyncio.gather(*(state.json.set(f"order/{n:04}", {"cents": n}) for n in range(1200)))
        await state.set("order/0007", "?")
        stream = state.collection("order/", Order).scan().stream()
        cancelled = asyncio.ensure_future(anext(stream))
        cancelled.cancel()
        seen = []
        with self.assertRaisesRegex(quorate.Failed, "order/0007"):
            async for row in stream:
                seen.append(row.value.cents)
        seen += [row.value.cents async for row in stream]
        self.assertEqual(seen, [n for n in range(1200) if n != 7])
        self.assertEqual(await state.json.get_many(["order/0001", "x"]), [{"cents": 1}, None])
        self.assertEqual(await state.delete_prefix("order/"), 1200)

    @on_each_backend
    async def test_changes_resume_at_a_position_of_the_same_store(self, state):
        orders = state.collection("order/", Order)
        async with orders.changes() as changes:
            await orders.set("a", Order(1))
            first, change = await anext(changes), await anext(changes)
        self.assertEqual(first.type, "checkpoint")
        self.assertEqual((change.type, change.key, change.value), ("set", "a", Order(1)))
        await orders.delete("a")
        async with orders.changes(change.position) as changes:
            self.assertEqual((await anext(changes)).type, "checkpoint")
            missed = await anext(changes)
        self.assertEqual((missed.type, missed.key), ("delete", "a"))

        async with quorate.connect("memory://") as other:
            await other.set("order/a", "?")
            async with other.collection("order/", Order).changes(first.position) as changes:
                self.assertEqual((await anext(changes)).type, "gap")

    @on_each_backend
    async def test_a_transaction_reads_many_keys_and_ttls(self, state):
        orders = state.collection("order/", Order, ttl=6000)
        await orders.set("a", Order(1))

        async def read(tx):
            inside = orders.inside(tx)
            await tx.json.set("new", 7, ttl=60)
            found = await inside.get_many(["a", "x"]) + await tx.json.get_many(["new"])
            return found, await inside.ttl("a"), await tx.json.ttl("new"), await tx.ttl("x")

        found, left, *others = await state.transact(read)
        self.assertEqual((found, others), ([Order(1), None, 7], [60, None]))
        self.assert_ttl(left, 6000)

    async def test_misuse_names_its_fix(self):
        state = await self.enterAsyncContext(quorate.connect("memory://"))
        orders = state.collection("order/", Order)
        for error, advice, call in [
            (TypeError, "must be a list", lambda: orders.get_many("abc")),
            (TypeError, "must be a list", lambda: state.get_many(b"abc")),
            (quorate.Failed, "1000", lambda: state.get_many(["k"] * 1001)),
            (ValueError, "between 1 and 1000", lambda: orders.scan().page(0)),
            (ValueError, "not a cursor", lambda: orders.scan().after("7").page(1)),
            (ValueError, "not a position", lambda: orders.changes("7").__aenter__()),
            (quorate.Failed, "empty prefix", lambda: state.delete_prefix("")),
            (quorate.Failed, "separator", lambda: state.collection("order", Order).clear()),
        ]:
            with self.subTest(advice), self.assertRaisesRegex(error, advice):
                await call()


class Blocking(BackendCase):
    @blocking
    def test_each_call_works_without_asyncio(self, state):
        orders = state.collection("order/", Order, ttl=6000).sub("acme")
        with orders.changes() as changes:
            for key in "abc":
                orders.set(key, Order(ord(key)))
            self.assertEqual([next(changes).key for _ in range(3)], [None, "a", "b"])
        newest = orders.scan().reverse().page(1)
        self.assertEqual(keys_of(orders.scan().reverse().after(newest.next).stream()), ["b", "a"])
        self.assertEqual(orders.get_many(["x", "a"]), [None, Order(97)])
        self.assertEqual(state.json.get_many(["order/acme/b"]), [{"cents": 98}])

        def read(tx):
            return orders.inside(tx).get_many(["a"]), orders.inside(tx).ttl("a")

        found, left = state.transact(read)
        self.assertEqual(found, [Order(97)])
        self.assert_ttl(left, 6000)
        self.assertEqual(state.delete_prefix("order/acme/a"), 1)
        self.assertEqual((orders.count(), orders.clear(), orders.count()), (2, 2, 0))
