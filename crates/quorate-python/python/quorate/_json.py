"""How objects are stored as JSON."""

import json
from typing import Any, NoReturn


def encode(value: object) -> bytes:
    try:
        text = json.dumps(
            value, sort_keys=True, separators=(",", ":"), allow_nan=False, default=_refuse
        )
    except TypeError:
        _check_keys(value, set())
        raise
    return text.encode()


def decode(stored: bytes | None) -> Any:
    """A stored value that is not JSON is returned as text."""
    if stored is None:
        return None
    text = stored.decode(errors="surrogateescape")
    try:
        return json.loads(text, parse_constant=_not_json)
    except ValueError:
        return text


def decode_all(items: dict[bytes, bytes]) -> dict[str, Any]:
    return {key.decode(errors="surrogateescape"): decode(value) for key, value in items.items()}


def encode_optional(value: object) -> bytes | None:
    """None stands for an absent key."""
    return None if value is None else encode(value)


def is_same(stored: bytes | None, value: object) -> bool:
    """Another program may have written the same object with other spacing or order."""
    # Numbers as keys become text, which sorts differently.
    return stored is not None and encode(decode(stored)) == encode(decode(encode(value)))


def _check_keys(value: object, seen: set[int]) -> None:
    """Numbers alone are stored as text. They fail once they meet keys that were read back."""
    if id(value) in seen or not isinstance(value, dict | list | tuple):
        return
    seen.add(id(value))
    if isinstance(value, dict):
        others = [key for key in value if not isinstance(key, str)]
        if others and not all(isinstance(key, int | float) for key in value):
            raise TypeError(
                f"the keys of a dict must be str in JSON, not {type(others[0]).__name__}, and are "
                "read back as str: use str(key)"
            ) from None
    for part in value.values() if isinstance(value, dict) else value:
        _check_keys(part, seen)


def _refuse(value: object) -> NoReturn:
    raise TypeError(
        f"{type(value).__name__} is not JSON serializable: pass dicts, lists, text and numbers, "
        "or use a collection for dataclasses and Pydantic models"
    )


def _not_json(word: str) -> None:
    raise ValueError(word)
