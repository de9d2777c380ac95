"""Runs the health checks and recoveries that are written in Python."""

import asyncio
import contextvars
import inspect
from collections.abc import Callable
from types import SimpleNamespace

from .. import _bridge, _native
from .._bridge._log import logger
from .._common import _arguments, _deferred, _runs, _scope
from .._tasks import _threads

_STATUSES = ("healthy", "degraded", "unhealthy", "unknown")

#: The node gives up on a recovery after this time.
_RECOVERY_TIMEOUT = 60.0


class Check:
    """The arguments of `Node.add_check`."""

    def __init__(
        self,
        name: str,
        check: Callable[[], object],
        *,
        critical: bool = False,
        recover: Callable[[], object] | None = None,
        type: str = "service",
        every: float | None = None,
        timeout: float = 2,
    ) -> None:
        _arguments.function("check", check)
        if recover is not None:
            _arguments.function("recover", recover)
        self.name = _arguments.text("name", name)
        self._check = check
        self._recover = recover
        self._settings = {
            "name": name,
            "kind": _arguments.text("type", type),
            "critical": bool(critical),
            "every": None if every is None else _arguments.seconds("every", every),
            "timeout": _arguments.seconds("timeout", timeout),
        }
        self._timeout = timeout
        self._context = contextvars.copy_context()
        # The check outlasts any lock around the code that adds it.
        self._context.run(_scope.current.set, ())
        self._tasks: set[asyncio.Task[None]] = set()

    def start(self, node: _native.Node, *, may_recover: bool) -> None:
        recovers = may_recover and self._recover is not None
        call = node.add_check(SimpleNamespace(**self._settings, recovers=recovers))
        _bridge.start(call, self._handle)

    def _handle(self, kind: str, loan: _native.Loan) -> None:
        """Rust asks again only after the answer."""
        if kind in ("check", "recover"):
            answer = self._run_check(loan) if kind == "check" else self._run_recovery(loan)
            task = asyncio.create_task(answer, context=self._context.copy())
            self._tasks.add(task)
            task.add_done_callback(self._tasks.discard)

    async def _run_check(self, loan: _native.Loan) -> None:
        finding = ("unhealthy", "it was cancelled")
        try:
            finding = _finding_of(await _call(self._check, self._timeout))
        except (Exception, SystemExit) as error:
            if _runs.is_from_signal(error):
                raise
            status = "healthy" if _runs.is_clean_exit(error) else "unhealthy"
            finding = (status, _runs.describe(error))
        finally:
            loan.report(*finding)

    async def _run_recovery(self, loan: _native.Loan) -> None:
        assert self._recover
        try:
            await _call(self._recover, _RECOVERY_TIMEOUT)
        except (Exception, SystemExit) as error:
            if _runs.is_from_signal(error):
                raise
            if not _runs.is_clean_exit(error):
                logger.exception("the recovery of %r failed", self.name)
        finally:
            loan.finish(None)


async def _call(function: Callable[[], object], timeout: float) -> object:
    """Calls an async function on the loop, and a plain one in a thread."""
    _runs.note_signal_handlers()
    if inspect.iscoroutinefunction(function):
        result: object = function()
    else:
        # A thread can't be cancelled, so wait for it; Rust notices the timeout by itself.
        result = await _threads.in_thread(function)
    async with asyncio.timeout(timeout):
        if inspect.isawaitable(result) and not asyncio.isfuture(result):
            result = await result
        # An async function may return its last call without awaiting it.
        while inspect.iscoroutine(result):
            result = await result
    _deferred.refuse("the function", function, result)
    return result


def _finding_of(result: object) -> tuple[str, str]:
    """The status that a check's result stands for, and the reason."""
    if result is None or result is True:
        return "healthy", ""
    if result is False:
        return "unhealthy", "it returned False"
    if isinstance(result, str) and result.lower() in _STATUSES:
        return result.lower(), f"it returned {result.lower()}"
    # The value itself stays out of the reason, because it may hold data or a command.
    return "unhealthy", (
        f"it returned a value of type {type(result).__name__}, which is not a result: return None "
        'or True to pass, False to fail, or a status such as "degraded"'
    )
