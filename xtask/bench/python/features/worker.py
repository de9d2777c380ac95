"""Times one column of `cargo xtask bench features`.

Each line of its input asks to `fill` or to `time` a load, and each line of its output is the time
of a step, or null. A column is a class with a method for each feature that it has.
"""

import asyncio
import inspect
import json
import sys
from collections.abc import Callable

import over_http
import peers
import programs
import python_apis
from loads import Load, Timer

COLUMNS: dict[str, Callable[..., object]] = {
    "async": python_apis.Async,
    "blocking": python_apis.Blocking,
    "http": over_http.Http,
    "quoratectl": programs.Quoratectl,
    "etcdctl": programs.Etcdctl,
    "etcd": peers.Etcd,
    "redis": peers.Redis,
    "sql": peers.Sql,
}


def main() -> None:
    column = COLUMNS[sys.argv[1]](*sys.argv[2:])
    with asyncio.Runner() as runner:

        def call(name: str, *arguments: object) -> None:
            method = getattr(column, name, None)
            if method and inspect.iscoroutine(result := method(*arguments)):
                runner.run(result)

        call("connect")
        for line in sys.stdin:
            command, fields = json.loads(line)
            load, timer = Load(**fields), Timer()
            if command == "fill":
                call("fill", load)
            else:
                call(load.feature, load, timer)
            print(json.dumps(timer.seconds()), flush=True)


if __name__ == "__main__":
    main()
