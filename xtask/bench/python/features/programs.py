"""The features of `quoratectl` and `etcdctl`. Each step starts the program."""

import subprocess

from loads import Load, Timer


def _repeat(timer: Timer, *command: str) -> None:
    for _ in timer:
        subprocess.run(command, stdout=subprocess.DEVNULL, check=True)


class Quoratectl:
    def __init__(self, program: str, address: str) -> None:
        self._command = (program, f"--api={address}")

    def get(self, load: Load, timer: Timer) -> None:
        _repeat(timer, *self._command, "kv", "get", load.key)

    def set(self, load: Load, timer: Timer) -> None:
        _repeat(timer, *self._command, "kv", "put", load.key, load.value)

    def list(self, load: Load, timer: Timer) -> None:
        _repeat(timer, *self._command, "kv", "list", load.prefix)

    def lock(self, load: Load, timer: Timer) -> None:
        if load.size == 1:
            _repeat(timer, *self._command, "lock", "program", "--", "true")


class Etcdctl:
    def __init__(self, address: str) -> None:
        self._command = ("etcdctl", f"--endpoints={address}", "--command-timeout=60s")

    def get(self, load: Load, timer: Timer) -> None:
        _repeat(timer, *self._command, "get", load.key)

    def set(self, load: Load, timer: Timer) -> None:
        _repeat(timer, *self._command, "put", load.key, load.value)

    def list(self, load: Load, timer: Timer) -> None:
        _repeat(timer, *self._command, "get", "--prefix", load.prefix)

    def lock(self, load: Load, timer: Timer) -> None:
        if load.size == 1:
            _repeat(timer, *self._command, "lock", "program", "true")
