"""Typed collections, in both APIs and in transactions."""

import asyncio
import enum
import functools
import json
import textwrap
from dataclasses import dataclass, field, replace
from datetime import UTC, date, datetime
from decimal import Decimal
from pathlib import Path
from typing import Any, Generic, Literal, NewType, TypeVar
from uuid import UUID
from zoneinfo import ZoneInfo

import quorate
from backends import BackendCase, blocking, on_each_backend
from support import ROOT


@dataclass
class Size:
    width: int


@dataclass
class Product:
    name: str
    stock: int = 0
    size: Size | None = None


def restock(product):
    product.stock += 1
    return product


class Calls(BackendCase):
    @on_each_backend
    async def test_a_collection_stores_json_below_its_prefix(self, state):
        products = state.collection("product/", Product)
        self.assertTrue(await products.create("tea", Product("Tea")))
        self.assertFalse(await products.create("tea", Product("Other")))
        await products.set("mug", Product("Mug", 2, Size(8)))
        await asyncio.gather(*(products.update("tea", restock) for _ in range(20)))
        mug = {"name": "Mug", "stock": 2, "size": {"width": 8}}
        self.assertEqual(await state.json.get("product/mug"), mug)
        self.assertTrue(await products.delete("mug"))
        self.assertIsNone(await products.get("mug"))
        self.assertEqual(await products.list(), {"tea": Product("Tea", 20)})

        with self.assertRaisesRegex(KeyError, "product/new"):
            await products.update("new", restock)
        default = Product("New")
        self.assertEqual(await products.update("new", restock, default=default), Product("New", 1))
        self.assertEqual(default, Product("New"))

    @on_each_backend
    async def test_touch_restarts_a_deadline_and_persist_removes_it(self, state):
        products = state.collection("product/", Product, ttl=6000)
        await state.collection("product/", Product, ttl=600).set("tea", Product("Tea"))
        await products.update("tea", restock)
        self.assert_ttl(await products.ttl("tea"), 600)
        self.assertTrue(await products.touch("tea"))
        self.assert_ttl(await products.ttl("tea"), 6000)
        self.assertTrue(await products.persist("tea"))
        self.assertTrue(await products.touch("tea"))
        await products.update("tea", restock)
        await state.transact(lambda tx: products.inside(tx).update("tea", restock))
        self.assertIsNone(await products.ttl("tea"))
        self.assertIs(await products.touch("gone"), False)
        self.assertIs(await products.persist("gone"), False)

        await state.set("raw", b"\xff", ttl=600)
        self.assertTrue(await state.json.touch("raw", 6000))
        self.assertTrue(await state.json.persist("raw"))
        self.assertEqual((await state.get("raw"), await state.ttl("raw")), (b"\xff", None))
        with self.assertRaisesRegex(ValueError, "ttl="):
            await state.collection("product/", Product).touch("tea")

    @on_each_backend
    async def test_a_transaction_changes_collections_together_or_not_at_all(self, state):
        products = state.collection("product/", Product, ttl=600)

        async def change(tx):
            inside = products.inside(tx)
            await inside.set("old", Product("Old"))
            created = [await inside.create("tea", Product("Tea")) for _ in "12"]
            await inside.update("tea", restock)
            return created, await inside.persist("tea"), await inside.delete("old")

        async def forgets_to_await(tx):
            await products.inside(tx).delete("tea")
            products.inside(tx).set("mug", Product("Mug")).close()

        self.assertEqual(await state.transact(change), ([True, False], True, True))
        with self.assertRaisesRegex(TypeError, "not awaited"):
            await state.transact(forgets_to_await)
        self.assertEqual(await products.list(), {"tea": Product("Tea", 1)})
        self.assertIsNone(await products.ttl("tea"))

    @blocking
    def test_the_blocking_client_has_the_same_calls(self, cluster):
        products = cluster.collection("product/", Product, ttl=600)

        def change(tx):
            inside = products.inside(tx)
            inside.create("mug", Product("Mug"))
            inside.persist("mug")
            inside.delete("old")
            return inside.update("tea", restock), inside.get("old")

        products.set("old", Product("Old"))
        self.assertTrue(products.create("tea", Product("Tea")))
        products.update("tea", restock)
        self.assertEqual(cluster.transact(change), (Product("Tea", 2), None))
        self.assertTrue(products.touch("tea"))
        self.assert_ttl(products.ttl("tea"), 600)
        self.assertTrue(products.persist("tea"))
        self.assertEqual([products.ttl("tea"), products.ttl("mug")], [None, None])
        self.assertTrue(products.delete("mug"))
        self.assertEqual(products.list(), {"tea": products.get("tea")})
        self.assertEqual(cluster.json.get_local("product/tea")["stock"], 2)

    async def test_the_run_of_a_plain_function_has_blocking_and_async_collections(self):
        state, done = quorate.connect("memory://"), asyncio.Event()
        loop = asyncio.get_running_loop()

        def work(run):
            products = run.state.collection("product/", Product)
            products.set("tea", Product("Tea"))

            async def later():
                await products.update("tea", restock)
                loop.call_soon_threadsafe(done.set)

            return later()

        self.addCleanup(asyncio.create_task(state.job("j", work, every=600).run()).cancel)
        await asyncio.wait_for(done.wait(), 40)
        self.assertEqual((await state.json.get("product/tea"))["stock"], 1)


class Colour(enum.Enum):
    RED = "red"


ChatId = NewType("ChatId", int)


@dataclass(frozen=True)
class Box:
    width: int
    height: int


@dataclass(frozen=True)
class Everything:
    colour: Colour
    at: datetime
    day: date
    id: UUID
    price: Decimal
    weight: float
    kind: Literal["a", "b"]
    counts: dict[int, int]
    chat: ChatId
    tags: set[str]
    pair: tuple[int, str]
    shape: Size | Box
    extra: Any
    parts: list["Everything"] = field(default_factory=list)


class InMemory(BackendCase):
    async def asyncSetUp(self):
        await super().asyncSetUp()
        self.state = quorate.connect("memory://")

    def pydantic_models(self):
        self.need("pydantic")
        import pydantic

        class ModelSize(pydantic.BaseModel):
            width: int

        class Model(pydantic.BaseModel):
            name: str
            stock: int = pydantic.Field(0, ge=0)
            size: ModelSize | None = None

        return pydantic, Model


class Models(InMemory):
    async def test_a_dataclass_reads_back_with_its_types(self):
        at, id = datetime(2020, 1, 2, tzinfo=UTC), UUID(int=1)
        plain = [1.5, "b", {7: 1}, 7, {"y", "x"}, (1, "a"), Box(1, 2), {"any": [1]}]
        part = Everything(Colour.RED, at, at.date(), id, Decimal("1.10"), *plain)
        values = self.state.collection("", Everything)
        await values.set("k", replace(part, parts=[part]))
        self.assertEqual(await values.get("k"), replace(part, parts=[part]))
        stored = list((await self.state.json.get("k")).values())
        texts = ["red", "2020-01-02T00:00:00+00:00", "2020-01-02", str(id), "1.10"]
        self.assertEqual(stored[:10], [*texts, 1.5, "b", {"7": 1}, 7, ["x", "y"]])

    async def test_what_cannot_be_read_back_is_not_written(self):
        @dataclass
        class File:
            path: Path

        self.assertRaisesRegex(TypeError, "use .json", self.state.collection, "", dict)
        self.assertRaisesRegex(TypeError, "Path", self.state.collection, "", File)
        products = self.state.collection("", Product)
        with self.assertRaisesRegex(TypeError, "must be Product, not dict"):
            await products.set("k", {"name": "Tea"})
        with self.assertRaisesRegex(ValueError, "size: width: expected int, not str"):
            await products.set("k", Product("Tea", size=Size("8")))
        with self.assertRaisesRegex(TypeError, "must return"):
            await products.update("k", lambda product: None, default=Product("Tea"))
        self.assertEqual(await self.state.list(), {})

    async def test_a_pydantic_model_is_validated_and_keeps_its_aliases_and_secrets(self):
        pydantic, Model = self.pydantic_models()

        class Account(pydantic.BaseModel):
            user_name: str = pydantic.Field(alias="userName")
            password: pydantic.SecretStr | None = None

        def sell(product):
            product.stock -= 1
            return product

        with self.assertRaisesRegex(ValueError, "greater than or equal"):
            await self.state.collection("", Model).update("k", sell, default=Model(name="Tea"))
        accounts = self.state.collection("", Account)
        with self.assertRaisesRegex(ValueError, "Account.password would be read back"):
            await accounts.set("k", Account(userName="ada", password="swordfish"))
        await accounts.set("k", Account(userName="ada"))
        self.assertEqual(await self.state.json.list(), {"k": {"userName": "ada", "password": None}})

    async def test_a_value_that_would_lose_something_is_refused(self):
        pydantic, _ = self.pydantic_models()

        class Lossy(pydantic.BaseModel):
            stock: int = pydantic.Field(0, serialization_alias="inStock")
            digest: str = pydantic.Field("", exclude=True)
            limit: float | None = None
            votes: dict = pydantic.Field(default_factory=dict)
            seen: list[dict] = pydantic.Field(default_factory=list)
            time: datetime | None = None
            _cache: list = pydantic.PrivateAttr(default_factory=list)

        @dataclass
        class Outer:
            inner: Lossy

        lossy, outer = self.state.collection("", Lossy), self.state.collection("", Outer)
        losses = {"stock": 7, "digest": "x", "limit": float("inf"), "votes": {42: 1}}
        for name, value in [*losses.items(), ("seen", [{"at": {42: 1}}])]:
            with self.assertRaisesRegex(ValueError, f"^Lossy.{name} would be read back"):
                await lossy.set("k", Lossy(**{name: value}))
            with self.assertRaisesRegex(ValueError, f"^Outer.inner.{name} would|JSON compliant"):
                await outer.set("k", Outer(Lossy(**{name: value})))
        self.assertEqual(await self.state.list(), {})

        repeated_hour = datetime(2026, 10, 25, 2, 30, tzinfo=ZoneInfo("Europe/Berlin"))
        whole = Lossy(votes={"42": (1, 2)}, time=repeated_hour)
        whole._cache.append("private")
        await lossy.set("k", whole)

    async def test_an_error_names_the_key_and_the_field_but_not_the_data(self):
        await self.state.json.set("product/tea", {"name": "Tea", "stock": "swordfish"})
        for model in (Product, self.pydantic_models()[1]):
            with self.assertRaisesRegex(quorate.Failed, "'product/tea'.*stock") as caught:
                await self.state.collection("product/", model).list()
            self.assertNotIn("swordfish", f"{caught.exception} {caught.exception.__context__}")

    async def test_keys_of_a_dict_that_json_cannot_hold_get_a_clear_error(self):
        keys = self.state.json
        for write in [
            lambda: keys.set("k", {7: 1}),
            lambda: keys.compare_and_swap("k", None, [{7: 1}]),
            lambda: keys.update("k", lambda counts: counts | {7: 1}, default={}),
            lambda: keys.transact(lambda tx: tx.set("k", {"a": {7: 1}})),
            lambda: keys.register("k", {7: 1}),
        ]:
            with self.assertRaisesRegex(TypeError, r"must be str in JSON, not int.*str\(key\)"):
                await write()
        with self.assertRaisesRegex(TypeError, "not tuple"):
            await keys.set("k", [{"a": {(1, 2): 3}}])
        self.assertEqual(await keys.list(), {})

    async def test_the_keys_of_a_dataclass_may_be_any_kind_of_integer(self):
        class Level(enum.Enum):
            LOW = -1

        @dataclass
        class Counts:
            by_chat: dict[ChatId, int]
            by_level: dict[Level, int]
            by_name: dict[str, int]

        counts = Counts({ChatId(7): 1}, {Level.LOW: 2}, {"7": 3})
        await self.state.collection("", Counts).set("k", counts)
        self.assertEqual(await self.state.collection("", Counts).get("k"), counts)

    async def test_a_subclass_of_the_declared_model_is_refused(self):
        pydantic, Model = self.pydantic_models()

        class SpecialModel(Model):
            discount: int = 0

        class Shelf(pydantic.BaseModel):
            products: list[Model]

        @dataclass
        class Cube(Size):
            depth: int

        special = SpecialModel(name="Tea", discount=5)
        for model, value, path in [
            (Model, special, "Model"),
            (Shelf, Shelf(products=[special]), "Shelf.products"),
            (Size, Cube(1, 2), "Size"),
            (Product, Product("Tea", size=Cube(1, 2)), "Product.size"),
        ]:
            with self.assertRaisesRegex(ValueError, f"^{path} would be read back.*subclass"):
                await self.state.collection("", model).set("k", value)
        self.assertEqual(await self.state.list(), {})

    async def test_the_parameter_of_a_generic_model_makes_no_subclass(self):
        pydantic, _ = self.pydantic_models()
        Item = TypeVar("Item")

        class Page(pydantic.BaseModel, Generic[Item]):
            items: list[Item]

        await self.state.collection("", Page).set("k", Page[int](items=[1]))
        self.assertEqual(await self.state.collection("", Page).get("k"), Page(items=[1]))

    async def test_a_value_that_is_nested_too_deeply_is_refused(self):
        pydantic, _ = self.pydantic_models()

        @dataclass
        class Event:
            payload: Any

        class ModelEvent(pydantic.BaseModel):
            payload: Any

        def nested(levels):
            return functools.reduce(lambda inner, _: [inner], range(levels), 0)

        for model in (Event, ModelEvent):
            await self.state.collection("", model).set("deepest", model(payload=nested(126)))
            with self.assertRaisesRegex(ValueError, "more than 127 levels"):
                await self.state.collection("", model).set("k", model(payload=nested(127)))
        with self.assertRaisesRegex(ValueError, "more than 127 levels"):
            await self.state.collection("", Event).set("k", Event(nested(5000)))
        await self.state.json.set("deepest", nested(127))
        with self.assertRaisesRegex(ValueError, "more than 127 levels"):
            await self.state.json.set("k", nested(128))
        self.assertEqual(await self.state.json.list(), {"deepest": nested(127)})

    async def test_brackets_in_a_text_are_no_levels(self):
        @dataclass
        class Note:
            text: str

        notes, note = self.state.collection("", Note), Note('\\"' + "[{" * 200)
        await notes.set("k", note)
        self.assertEqual(await notes.get("k"), note)

    async def test_a_model_that_is_read_back_with_a_cycle_is_refused(self):
        pydantic, _ = self.pydantic_models()

        class Looped(pydantic.BaseModel):
            itself: Any = pydantic.Field(default=None, exclude=True)

            def model_post_init(self, _):
                self.itself = self

        with self.assertRaisesRegex(ValueError, "contains itself"):
            await self.state.collection("", Looped).set("k", Looped())

    async def test_a_stored_value_that_is_nested_too_deeply_is_named(self):
        await self.state.set("deep", "[" * 400_000 + "]" * 400_000)
        for keys in (self.state.json, self.state.collection("", Product)):
            with self.assertRaisesRegex(quorate.Failed, "'deep'.*nested too deeply"):
                await keys.list()

    async def test_a_field_that_the_model_forbids_is_named(self):
        pydantic, _ = self.pydantic_models()

        class Closed(pydantic.BaseModel, extra="forbid"):
            pass

        @dataclass
        class Outer:
            inner: Closed

        await self.state.json.set("k", {"inner": {"coupon": 1}})
        for model, field_name in [(Closed, "inner"), (Outer, "coupon")]:
            with self.assertRaisesRegex(quorate.Failed, f"'k'.*field {field_name} .*forbid"):
                await self.state.collection("", model).list()

    async def test_the_package_does_not_import_pydantic(self):
        program = await self.program("print('pydantic' in sys.modules)")
        self.assertEqual(await self.succeeds(program), "False\n")

    async def test_the_types_are_exact(self):
        self.need("mypy")
        source = """
            import dataclasses, typing, quorate, quorate.sync
            @dataclasses.dataclass
            class P:
                stock: int
            async def use(state: quorate.Client, tx: quorate.Tx) -> None:
                products = state.collection("p/", P)
                typing.assert_type(await products.get("k"), P | None)
                typing.assert_type(await products.list(), dict[str, P])
                typing.assert_type(await products.inside(tx).update("k", lambda p: P(p.stock)), P)
                await products.inside(tx).set("k", 7)  # type: ignore[arg-type]
            def block(state: quorate.sync.Client, tx: quorate.sync.Tx) -> None:
                typing.assert_type(state.collection("p/", P).inside(tx).get("k"), P | None)
                state.collection("p/", P).update("k", lambda p: p.price)  # type: ignore[attr-defined]
        """
        Path(self.directory, "use.py").write_text(textwrap.dedent(source))
        package = str(ROOT / "crates/quorate-python/python")
        await self.succeeds(await self.python("-m", "mypy", "--strict", "use.py", MYPYPATH=package))


class UnknownFields(InMemory):
    STORED = '{"name":"Tea","stock":1,"size":{"width":8,"depth":3},"price":1.10,"tags":[{"a":1}]}'

    async def test_an_update_keeps_the_fields_that_the_model_does_not_know(self):
        for model in (Product, self.pydantic_models()[1]):
            products = self.state.collection("", model)
            await self.state.set("k", self.STORED)
            await products.update("k", restock)
            await self.state.transact(lambda tx, it=products: it.inside(tx).update("k", restock))
            stored = await self.state.get("k")
            self.assertEqual(json.loads(stored), json.loads(self.STORED) | {"stock": 3})
            self.assertIn(b"1.10", stored)

    async def test_an_update_refuses_to_lose_a_nested_field(self):
        def widen(product):
            product.size.width += 1
            return product

        await self.state.set("k", self.STORED)
        for model in (Product, self.pydantic_models()[1]):
            with self.assertRaisesRegex(quorate.Failed, "^'k' was not updated") as caught:
                await self.state.collection("", model).update("k", widen)
            for part in ['field "size.depth"', "`depth: Any = None`", 'ConfigDict(extra="allow")']:
                self.assertIn(part, str(caught.exception))
        self.assertEqual(await self.state.get("k"), self.STORED.encode())

    async def test_a_value_that_the_function_leaves_alone_keeps_its_stored_text(self):
        class Status(enum.Enum):
            OTHER = "other"

            @classmethod
            def _missing_(cls, value):
                return cls.OTHER

        @dataclass
        class Order:
            status: Status
            rate: float
            stock: int
            earlier: Status | None

        def archive(order):
            return replace(order, earlier=order.status)

        stored = '{"earlier":null,"rate":0.12345678901234567890,"status":"refunded","stock":1}'
        await self.state.set("k", stored)
        await self.state.json.update("k", lambda order: order | {"stock": 2})
        self.assertEqual(await self.state.get("k"), stored.replace(":1}", ":2}").encode())

        orders = self.state.collection("", Order)
        await orders.update("k", restock)
        await self.state.transact(lambda tx: orders.inside(tx).update("k", restock))
        with self.assertRaisesRegex(quorate.Failed, 'value of "status" as "other"'):
            await orders.update("k", archive)
        expected = b'{"status":"refunded","rate":0.12345678901234567890,"stock":4,"earlier":null}'
        self.assertEqual(await self.state.get("k"), expected)

    async def test_a_field_that_the_model_reads_under_an_old_name_is_not_kept(self):
        pydantic, _ = self.pydantic_models()

        class Renamed(pydantic.BaseModel):
            stock: int = pydantic.Field(validation_alias=pydantic.AliasChoices("left", "stock"))

        await self.state.json.set("k", {"left": 1})
        await self.state.collection("", Renamed).update("k", restock)
        self.assertEqual(await self.state.json.get("k"), {"stock": 2})
