"""Checks the arguments of `connect`. No error quotes one that could contain a password."""

import functools
import os
import re
from collections.abc import Callable, Iterable
from typing import TypeAlias

from .. import _native
from .._errors import ConfigError
from . import _arguments

#: Makes a call to connect. The calls of one opener share their connections to a database.
Opener: TypeAlias = Callable[[], _native.Call]


def openers(
    addresses: str | Iterable[str],
    token: str | None,
    tls_ca: str | os.PathLike[str] | None,
    cluster_name: str,
    timeout: float,
) -> Callable[[], Opener]:
    """Returns a function that makes an opener. A client needs a new one after `close` or a fork."""
    wait = _arguments.seconds("timeout", timeout)
    if isinstance(addresses, str) and "://" in addresses:
        if token is not None or tls_ca is not None or cluster_name != "quorate":
            raise ConfigError(
                "a URL can't be combined with token, tls_ca or cluster_name: write them into it, "
                "as in quorate://TOKEN@host:7946/CLUSTER?tls_ca=FILE"
            )
        if addresses.strip().startswith("postgres"):
            return lambda: _native.Database(addresses, wait).connect
        return lambda: functools.partial(_native.connect_url, addresses, wait)
    nodes = _nodes(addresses)
    name = _arguments.text("cluster_name", cluster_name)
    secret = None if token is None else _arguments.text("token", token)
    file = None if tls_ca is None else os.fspath(tls_ca)
    return lambda: functools.partial(_native.connect, nodes, name, secret, file, wait)


def _nodes(addresses: str | Iterable[str]) -> list[str]:
    nodes = _arguments.addresses("addresses", addresses)
    if not nodes:
        raise ConfigError("addresses is empty: name the host:port of at least one node")
    # The client would look these up as host names, and log them.
    if any(re.search("[@=/]", node) for node in nodes):
        raise ConfigError(
            "addresses must be a list of host:port, or one string that begins with quorate:// or "
            "postgresql://"
        )
    return nodes
