"""How objects are stored as JSON."""

import json
from typing import Any, NoReturn


def encode(value: object) -> bytes:
    text = json.dumps(
        value, sort_keys=True, separators=(",", ":"), allow_nan=False, default=_refuse
    )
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


def _refuse(value: object) -> NoReturn:
    raise TypeError(
        f"{type(value).__name__} is not JSON serializable: pass dicts, lists, text and numbers, "
        'such as dataclasses.asdict(value), or model_dump(mode="json") of a pydantic model'
    )


def _not_json(word: str) -> None:
    raise ValueError(word)
