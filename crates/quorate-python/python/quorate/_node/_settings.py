"""Turns Python's settings into the text that the node parses, and reads files and the environment."""

import difflib
import functools
import os
import re
from collections.abc import Mapping
from typing import Any

from .. import _native
from .._errors import ConfigError
from . import _presets

#: The prefix of variables that spell out an option: QUORATE__SECTION__NAME.
_LONG = "QUORATE__"

#: More than a configuration file may have, so that a larger one is refused.
_READ_MAX = 2 << 20


class WithDefaults(dict[str, Any]):
    """The settings of the managers or of `python -m quorate`, with what those assume besides."""

    def __init__(self, config: Mapping[str, Any], is_standalone: bool = False) -> None:
        super().__init__(config)
        #: Whether the program has asked for a cluster of this node alone.
        self.is_standalone = is_standalone

    @property
    def data_dir(self) -> str | None:
        """The default directory, which differs by port."""
        if self.get("CLUSTER_EPHEMERAL"):
            return None
        return f"quorate-data/{self.get('CLUSTER_PORT', 7946)}"


def pairs(name: str, settings: Mapping[str, object]) -> list[tuple[str, str]]:
    """Leaves out what is None or an empty list."""
    if not isinstance(settings, Mapping):
        raise TypeError(f"{name} must be a dict, not {type(settings).__name__}")
    given = ((key, value) for key, value in settings.items() if value not in (None, [], ()))
    return [(key, _text(key, value)) for key, value in given]


def variables(config: Mapping[str, object]) -> list[tuple[str, str]]:
    """Like `pairs`, for short names. Unlike the environment, a dict has no keys of others."""
    found, known = pairs("config", config), dict(_native.variables())
    for key in map(str, config):
        if key not in known and not key.startswith(_LONG):
            [nearest] = difflib.get_close_matches(key.upper(), known, n=1, cutoff=0)
            raise ConfigError(f"unknown setting {key!r}: did you mean {nearest!r}?")
    needed = _presets.without_implied(config)
    return [(key, text) for key, text in found if key in needed]


def build(
    config: Mapping[str, object], flags: list[tuple[str, str]], failover: bool
) -> _native.Config:
    """Checks the settings together. `flags` override `config`."""
    if isinstance(config, WithDefaults):
        data_dir, is_standalone = config.data_dir, config.is_standalone
    else:
        data_dir, is_standalone = None, False
    return _native.Config(variables(config), flags, failover, data_dir, is_standalone)


@functools.cache
def variable_names() -> dict[str, str]:
    """The variable of each option: its short name if it has one."""
    options = (name for name, _ in build({}, [], failover=False).options())
    long = {name: _LONG + name.upper().replace(".", "__") for name in options}
    return long | {option: variable for variable, option in _native.variables() if option}


def renamed(message: str, names: Mapping[str, str]) -> str:
    """Replaces the full names of options in a message."""
    return re.sub(r"\b[a-z_]+\.[a-z_]+\b", lambda name: names.get(name[0], name[0]), message)


def from_environment() -> dict[str, Any]:
    """The variables that quorate knows, with typed values."""
    # Surrogates stand for bytes that are not UTF-8, which no setting has.
    readable = [it for it in os.environ.items() if not re.search("[\ud800-\udfff]", "".join(it))]
    _native.check_environment(readable)
    return _typed(readable)


def read_config(path: str | os.PathLike[str]) -> dict[str, Any]:
    """The settings of a TOML file, for `Node(config=..)` or `managers.configure`.

    `quoratectl setup` installs such a file as /etc/quorate/quorate.toml. The result has its secrets.
    """
    with open(path, "rb") as file:
        contents = file.read(_READ_MAX)
    try:
        return _typed(_native.file_variables(contents))
    except ConfigError as error:
        raise ConfigError(f"{os.fsdecode(path)}: {error}") from None


def _typed(variables: list[tuple[str, str]]) -> dict[str, Any]:
    values = ((key, _native.read_variable(key, text)) for key, text in variables)
    return {key: value for key, value in values if value is not None}


def names_seeds(config: Mapping[str, object]) -> bool:
    """Whether `config` has a list of seeds, even an empty one."""
    keys = ("CLUSTER_SEED_NODES", f"{_LONG}CLUSTER__SEEDS")
    return any(config.get(key) is not None for key in keys)


def _text(key: str, value: object) -> str:
    if isinstance(value, bool):
        return str(value).lower()
    if isinstance(value, str | int | float):
        return str(value)
    if isinstance(value, os.PathLike):
        return os.fsdecode(value)
    if isinstance(value, list | tuple):
        return "\n".join(_text(key, item) for item in value)
    raise TypeError(f"{key} must be text, a number, a bool or a list, not {type(value).__name__}")
