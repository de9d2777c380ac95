"""The rules for jobs that both APIs share: their settings, and how a run ends."""

import contextvars
import functools
import inspect
import itertools
import logging
import signal
import threading
import traceback
import zoneinfo
from collections.abc import Callable, Iterable
from dataclasses import dataclass
from datetime import UTC, tzinfo
from types import CodeType, FrameType
from typing import Literal, TypeAlias, TypedDict, get_args

from .. import _native
from .._bridge import _exit
from .._bridge._log import logger
from .._errors import Failed
from . import _arguments, _scope
from ._arguments import seconds
from ._held_lock import HeldRun

#: The run in which the calling code executes.
_current: contextvars.ContextVar[HeldRun] = contextvars.ContextVar("quorate run")

#: The code of the signal handlers that this process is known to have had.
_handlers: set[CodeType] = set()

#: The runs for due times that a cron job has missed.
Missed: TypeAlias = Literal["once", "all", "skip"]


class JobOptions(TypedDict, total=False):
    """The keyword arguments of `job`."""

    every: float | None
    cron: str | None
    zone: str
    takeover: float
    finish_within: float
    timeout: float | None
    attempts: int | None
    missed: Missed


@dataclass(frozen=True)
class JobSettings:
    """The arguments of `job`. The native module reads the fields by name."""

    name: str
    every: float | None = None
    cron: str | None = None
    zone: str = "UTC"
    takeover: float = 10
    finish_within: float = 10
    timeout: float | None = None
    attempts: int | None = None
    missed: Missed = "once"
    spread: str | None = None
    #: Whether `name` is a prefix, and each key below it has a job.
    is_for_keys: bool = False

    def __post_init__(self) -> None:
        _arguments.text("name", self.name)
        _arguments.text("zone", self.zone)
        seconds("takeover", self.takeover)
        seconds("finish_within", self.finish_within, may_be_zero=True)
        if self.every is not None and self.cron is not None:
            raise ValueError("a job takes either every or cron, not both")
        if self.every is not None:
            seconds("every", self.every)
        if self.cron is not None:
            _native.check_schedule(_arguments.text("cron", self.cron), self.zone)
        if self.timeout is not None:
            seconds("timeout", self.timeout)
        if self.attempts is not None:
            _arguments.integer("attempts", self.attempts, 1, 2**32 - 1)
        if self.missed not in get_args(Missed):
            raise ValueError(f'missed must be "once", "all" or "skip", not {self.missed!r}')
        if self.missed != "once" and self.cron is None:
            raise ValueError("missed applies only to a job with cron=")
        _exit.finish_jobs_before_pools()

    @property
    def is_continuous(self) -> bool:
        return self.every is None and self.cron is None

    def check_work(self, work: Callable[..., object]) -> None:
        parameters = ("key", "run") if self.is_for_keys else ("run",)
        _arguments.function("work", work, *parameters)

    def call(self, work: Callable[..., object], run: HeldRun) -> object:
        return work(run.name.removeprefix(self.name), run) if self.is_for_keys else work(run)

    def find_zone(self) -> tzinfo:
        """The schedule has its own zone rules, so only `Run.due` depends on Python's."""
        if self.cron is None or self.zone.upper() == "UTC":
            return UTC
        try:
            return zoneinfo.ZoneInfo(self.zone)
        except (zoneinfo.ZoneInfoNotFoundError, ValueError):
            logger.warning(
                "run.due of %r is in UTC, because Python doesn't know the time zone %r: check its "
                "capitals, or install tzdata",
                self.name,
                self.zone,
            )
            return UTC


def context_of(run: HeldRun, starter: contextvars.Context) -> contextvars.Context:
    """Each run gets a copy of the context variables of the code that has started the job.

    Only the run's own lock fences it, because the job may outlast any lock around that code.
    """
    context = starter.copy()
    context.run(_current.set, run)
    context.run(_scope.current.set, (_scope.Fence(run),))
    return context


def run_of(context: contextvars.Context) -> HeldRun | None:
    return context.get(_current)


def is_calling(runs: Iterable[HeldRun]) -> bool:
    """Whether the caller is part of one of `runs`, and so must not wait for their end."""
    current = _current.get(None)
    return are_working(run for run in runs if run is current)


def are_working(runs: Iterable[HeldRun]) -> bool:
    return any(not run._loan.is_returned() for run in runs)


def describe(error: BaseException) -> str:
    """The error as operators read it. Only what UTF-8 can't encode is escaped."""
    return repr(error).encode(errors="backslashreplace").decode()


def conclude(
    run: HeldRun, error: BaseException | None, finish: Callable[[str | None], None]
) -> None:
    """Reports how the function has ended. `finish` is called even if the log raises."""
    if error is None or is_clean_exit(error):
        return finish(None)
    problem = type(error).__name__
    try:
        problem = describe(error)
        if run.is_ending:
            level, outcome = logging.WARNING, "was interrupted"
        else:
            level, outcome = logging.ERROR, "failed"
        logger.log(level, "a run of %r %s", run.name, outcome, exc_info=error)
    finally:
        finish(problem)


def is_clean_exit(error: BaseException) -> bool:
    """Command-line libraries such as click end with `sys.exit(0)` when they succeed."""
    return isinstance(error, SystemExit) and error.code in (None, 0) and not is_from_signal(error)


def is_from_signal(error: BaseException) -> bool:
    """Whether `error` is the exit of a signal handler, and so not the function's own outcome."""
    return isinstance(error, SystemExit) and is_raised_by_handler(error)


def is_raised_by_handler(error: BaseException) -> bool:
    """A signal handler runs inside whatever the main thread is doing, and gets that frame as an
    argument. One that has deleted or overwritten the argument is recognised by its code.
    """
    note_signal_handlers()
    frames = [frame for frame, _ in traceback.walk_tb(error.__traceback__)]
    return any(_interrupts(callee, caller) for caller, callee in itertools.pairwise(frames))


def _interrupts(frame: FrameType, caller: FrameType) -> bool:
    names, rest, _, variables = inspect.getargvalues(frame)
    if any(variables.get(name) is caller for name in names):
        return True
    if rest and isinstance(more := variables.get(rest), tuple):
        # The code proves nothing here: a decorator may wrap both a handler and a job.
        return any(argument is caller for argument in more)
    return frame.f_code in _handlers and threading.current_thread() is threading.main_thread()


def note_signal_handlers() -> None:
    """Call this before a run, too, because a handler may uninstall itself before it exits."""
    for number in signal.Signals:
        handler: object = signal.getsignal(number)
        while isinstance(handler, functools.partial):
            handler = handler.func
        if callable(handler) and not inspect.isroutine(handler):
            handler = type(handler).__call__
        if code := getattr(handler, "__code__", None):
            _handlers.add(code)


def already_running(settings: JobSettings) -> Failed:
    fix = "serve it only once"
    if settings.is_for_keys:
        fix = "a job is named by its key, so a second job for each key needs a second collection"
    return Failed(f"{settings.name!r} is already running in this process: {fix}")
