"""The features of the HTTP API, through Python's own client."""

import http.client
import json
from typing import Any

from loads import Load, Timer, changed


class Http:
    def __init__(self, address: str) -> None:
        self._connection = http.client.HTTPConnection(address)

    def _call(self, method: str, path: str, body: object = None) -> Any:
        self._connection.request(method, f"/v1/{path}", json.dumps(body).encode() if body else None)
        response = self._connection.getresponse()
        found = json.load(response)
        assert response.status == http.HTTPStatus.OK, found
        return found

    def fill(self, _: Load) -> None:
        """The node may have closed the idle connection."""
        self._connection.close()

    def get(self, load: Load, timer: Timer) -> None:
        for _ in timer:
            self._call("GET", f"kv/{load.key}")

    def set(self, load: Load, timer: Timer) -> None:
        for _ in timer:
            self._call("PUT", f"kv/{load.key}", {"value": load.value})

    def update(self, load: Load, timer: Timer) -> None:
        for _ in timer:
            old = self._call("GET", f"kv/{load.key}")["value"]
            swap = {"expected": old, "value": _changed(old)}
            assert self._call("POST", f"kv/{load.key}/cas", swap)["swapped"]

    def transact(self, load: Load, timer: Timer) -> None:
        for _ in timer:
            items = self._call("POST", "get-many", {"keys": load.keys})["items"]
            conditions = [{"key": it["key"], "value": it["value"]} for it in items]
            writes = [{"set": {"key": it["key"], "value": _changed(it["value"])}} for it in items]
            assert self._call("POST", "txn", {"conditions": conditions, "then": writes})["succeeded"]

    def get_many(self, load: Load, timer: Timer) -> None:
        for _ in timer:
            assert all(self._call("POST", "get-many", {"keys": load.keys})["items"])

    def list(self, load: Load, timer: Timer) -> None:
        path = f"kv?prefix={load.prefix}&limit=1000"
        for _ in timer:
            page = self._call("GET", path)
            while page["more"]:
                page = self._call("GET", f"{path}&after={page['items'][-1]['key']}")

    def lock(self, load: Load, timer: Timer) -> None:
        if load.size > 1:
            return
        for _ in timer:
            token = self._call("POST", "locks/http/acquire", {"ttl_ms": 30_000})["fencing_token"]
            self._call("POST", "locks/http/release", {"fencing_token": token})


def _changed(value: str) -> str:
    return changed(value.encode()).decode()
