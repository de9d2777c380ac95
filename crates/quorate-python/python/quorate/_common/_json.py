"""How objects are stored as JSON."""

import json
from typing import Any, NoReturn

from .._errors import Failed

#: As deep as Rust reads. Python's own limit depends on the stack of each reader.
DEPTH_MAX = 127

TOO_DEEP = f"the value contains itself, or is nested more than {DEPTH_MAX} levels deep: flatten it"

_CONTAINERS = (dict, list, tuple)


def encode(value: object) -> bytes:
    """Refuses a value that would not be read back."""
    _check(value, DEPTH_MAX)
    return _encode_unchecked(value)


def encode_optional(value: object) -> bytes | None:
    """None stands for an absent key."""
    return None if value is None else encode(value)


def encode_expected(value: object) -> bytes | None:
    """Like `encode_optional`, for a value that is only compared."""
    return None if value is None else _encode_unchecked(value)


def decode(stored: bytes | None, key: str | None = None) -> Any:
    """A stored value that is not JSON is returned as text."""
    if stored is None:
        return None
    text = stored.decode(errors="surrogateescape")
    try:
        return json.loads(text, parse_constant=_not_json)
    except ValueError:
        return text
    except RecursionError:
        what = "the stored value" if key is None else f"the value of {key!r}"
        raise Failed(f"{what} is nested too deeply to be read: replace or delete it") from None


def decode_all(items: dict[bytes, bytes]) -> dict[str, Any]:
    keys = (key.decode(errors="surrogateescape") for key in items)
    return {key: decode(value, key) for key, value in zip(keys, items.values(), strict=True)}


def is_same(stored: bytes | None, value: object) -> bool:
    """Another program may have written the same object with other spacing or order."""
    if stored is None:
        return False
    # Numbers as keys become text, which sorts differently.
    expected = decode(_encode_unchecked(value))
    return _encode_unchecked(decode(stored)) == _encode_unchecked(expected)


def _check(value: object, levels_left: int) -> None:
    if not isinstance(value, _CONTAINERS):
        return
    if levels_left == 0:
        raise ValueError(TOO_DEEP)
    if isinstance(value, dict):
        _check_keys(value)
    for part in value.values() if isinstance(value, dict) else value:
        if isinstance(part, _CONTAINERS):
            _check(part, levels_left - 1)


def _check_keys(value: dict[object, object]) -> None:
    for key in value:
        if not isinstance(key, str):
            raise TypeError(
                f"the keys of a dict must be str in JSON, not {type(key).__name__}, because they "
                "are read back as str: use str(key)"
            )


def _encode_unchecked(value: object) -> bytes:
    text = json.dumps(
        value, sort_keys=True, separators=(",", ":"), allow_nan=False, default=_refuse
    )
    return text.encode()


def _refuse(value: object) -> NoReturn:
    raise TypeError(
        f"{type(value).__name__} is not JSON serializable: pass dicts, lists, text and numbers, "
        "or use a collection for dataclasses and Pydantic models"
    )


def _not_json(word: str) -> None:
    raise ValueError(word)
