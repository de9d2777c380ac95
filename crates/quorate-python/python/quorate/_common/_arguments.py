"""Checks arguments before anything is sent."""

import inspect
from collections.abc import Callable, Iterable
from typing import TypeAlias, TypeVar

T = TypeVar("T")
Data: TypeAlias = str | bytes | bytearray | memoryview

_SECONDS_MAX = 1e9
_USE_JSON = "; use .json for dicts, lists and numbers, or model_dump_json() of a pydantic model"


def data(name: str, value: object, hint: str = _USE_JSON) -> bytes:
    if isinstance(value, str):
        return value.encode()
    if isinstance(value, (bytes, bytearray, memoryview)):
        return bytes(value)
    hint = "" if name in ("key", "prefix") else hint
    raise TypeError(f"{name} must be str or bytes, not {type(value).__name__}{hint}")


def optional_data(name: str, value: object) -> bytes | None:
    return None if value is None else data(name, value)


def many(name: str, values: Iterable[T]) -> list[T]:
    """Text is iterable too, but would mean one key for each character."""
    if isinstance(values, (str, bytes, bytearray, memoryview)) or not isinstance(values, Iterable):
        raise TypeError(f"{name} must be a list, not {type(values).__name__}")
    return list(values)


def keys(values: Iterable[Data]) -> list[bytes]:
    return [data("key", key) for key in many("keys", values)]


def integer(name: str, value: object, least: int = -(2**63), most: int = 2**63 - 1) -> int:
    if isinstance(value, bool) or not isinstance(value, int):
        raise TypeError(f"{name} must be int, not {type(value).__name__}")
    if not least <= value <= most:
        raise ValueError(f"{name} must be between {least} and {most}, not {value}")
    return value


def text(name: str, value: object) -> str:
    if not isinstance(value, str):
        raise TypeError(f"{name} must be str, not {type(value).__name__}")
    return value


def optional_text(name: str, value: object) -> str | None:
    return None if value is None else text(name, value)


def seconds(name: str, value: object, *, may_be_zero: bool = False) -> float:
    if isinstance(value, bool) or not isinstance(value, int | float):
        raise TypeError(f"{name} must be a number of seconds, not {type(value).__name__}")
    least = 0 if may_be_zero else 0.001
    if not least <= value <= _SECONDS_MAX:
        raise ValueError(
            f"{name} must be between {least} and {_SECONDS_MAX:g} seconds, not {value}"
        )
    return float(value)


def ttl(value: object) -> float | None:
    return None if value is None else seconds("ttl", value)


def addresses(name: str, value: str | Iterable[str]) -> list[str]:
    """Accepts a list, or one comma-separated string."""
    if not isinstance(value, Iterable):
        raise TypeError(f"{name} must be a list of 'host:port', not {type(value).__name__}")
    items = value.split(",") if isinstance(value, str) else value
    return [address for item in items if (address := text(f"each of {name}", item).strip())]


def function(name: str, value: Callable[..., object], *parameters: str) -> None:
    """Requires a callable that accepts these positional parameters."""
    if inspect.iscoroutine(value):
        value.close()
        called = value.__name__
        raise TypeError(
            f"{name} must be a function, not a coroutine: pass {called}, not {called}()"
        )
    if not callable(value):
        raise TypeError(f"{name} must be a function, not {type(value).__name__}")
    refuse_generator(name, value)
    try:
        # A decorator may supply some arguments of the function that it wraps.
        inspect.signature(value, follow_wrapped=False).bind(*parameters)
    except TypeError:
        raise TypeError(f"{name} must be callable as {name}({', '.join(parameters)})") from None
    except ValueError:
        pass  # Some built-in functions have no signature.


def refuse_generator(name: str, value: object) -> None:
    if inspect.isgeneratorfunction(value) or inspect.isasyncgenfunction(value):
        raise TypeError(f"{name} must not contain `yield`: its body would not run during the call")
