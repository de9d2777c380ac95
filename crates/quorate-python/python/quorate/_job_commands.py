"""The operator's commands for jobs."""

import json
from collections.abc import Awaitable, Callable

from . import _bridge, _native
from ._common._arguments import text
from ._job_status import JobStatus, status_of


class Jobs:
    """Lists and controls the jobs of all processes, like `quoratectl jobs`.

    A command returns once it is stored, and the job acts on it a moment later. It raises `Failed`
    if there is no such job, or if it doesn't apply.
    """

    def __init__(self, state: Callable[[], Awaitable[_native.State]]) -> None:
        self._state = state

    async def list(self) -> list[JobStatus]:
        """All jobs, by name."""
        call = (await self._state()).list_jobs()
        return [status_of(it) for it in json.loads(await _bridge.run(call))]

    async def get(self, name: str) -> JobStatus:
        """The status of one job."""
        call = (await self._state()).job_status(text("name", name))
        return status_of(json.loads(await _bridge.run(call)))

    async def pause(self, name: str) -> None:
        """Lets the current attempt finish and starts no other, even after restarts."""
        await self._command("pause", name)

    async def resume(self, name: str) -> None:
        """Ends a pause. The times at which the job was due meanwhile count as missed."""
        await self._command("resume", name)

    async def run_now(self, name: str) -> None:
        """Retries a waiting run at once, or else asks for an extra run with new idempotency keys."""
        await self._command("run_now", name)

    async def retry(self, name: str) -> None:
        """Resumes the run that was given up, with its due time and idempotency keys."""
        await self._command("retry", name)

    async def cancel(self, name: str) -> None:
        """Ends the current run, whether it is running or waiting for a retry."""
        await self._command("cancel", name)

    async def forget(self, name: str) -> None:
        """Removes a job that no process offers any more, with its history. It takes 10 s."""
        await self._command("forget", name)

    async def _command(self, command: str, name: str) -> None:
        await _bridge.run((await self._state()).command_job(command, text("name", name)))
