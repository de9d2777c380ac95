"""The operator's commands for jobs, in the blocking client."""

import json
from collections.abc import Callable

from .. import _native
from .._bridge._blocking import wait
from .._common._arguments import text
from .._job_status import JobStatus, status_of


class Jobs:
    """See `quorate.Jobs`."""

    def __init__(self, state: Callable[[], _native.State]) -> None:
        self._state = state

    def list(self) -> list[JobStatus]:
        return [status_of(it) for it in json.loads(wait(self._state().list_jobs()))]

    def get(self, name: str) -> JobStatus:
        call = self._state().job_status(text("name", name))
        return status_of(json.loads(wait(call)))

    def pause(self, name: str) -> None:
        self._command("pause", name)

    def resume(self, name: str) -> None:
        self._command("resume", name)

    def run_now(self, name: str) -> None:
        self._command("run_now", name)

    def retry(self, name: str) -> None:
        self._command("retry", name)

    def cancel(self, name: str) -> None:
        self._command("cancel", name)

    def forget(self, name: str) -> None:
        self._command("forget", name)

    def _command(self, command: str, name: str) -> None:
        wait(self._state().command_job(command, text("name", name)))
