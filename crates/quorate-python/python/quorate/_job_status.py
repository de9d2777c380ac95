"""A job as operators see it. All times are in UTC."""

from collections.abc import Mapping
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Any

from ._status import build


@dataclass(frozen=True)
class CurrentRun:
    """A run that has begun and is not finished."""

    due: datetime
    #: The number of its latest attempt, from 1.
    attempt: int
    #: Why the last failed attempt failed.
    error: str | None
    #: When the next attempt is due, after a failure.
    retry_at: datetime | None


@dataclass(frozen=True)
class PastRun:
    """A run that has ended, with the times and the node of its last attempt."""

    due: datetime
    began: datetime
    ended: datetime
    node: str
    #: "succeeded", "failed", "gave_up", "cancelled", "interrupted" or "skipped".
    outcome: str
    attempts: int
    error: str | None
    #: Whether an operator asked for it.
    is_manual: bool


@dataclass(frozen=True)
class JobStatus:
    """What a job is doing, and how its last runs have ended."""

    name: str
    #: "idle", "running", "retrying", "gave_up", "paused" or "not_offered".
    state: str
    #: The instance that holds it: its node, or `HOST:PID`.
    node: str | None
    #: The cron expression and time zone, the period, or "continuous".
    schedule: str | None
    next_due: datetime | None
    last_success: datetime | None
    run: CurrentRun | None
    #: The run that `retry` would resume.
    given_up_run: CurrentRun | None
    failed_attempts: int
    #: How many due times have been missed in all.
    missed: int
    is_paused: bool
    is_run_requested: bool
    #: The last ten runs, the newest first.
    history: tuple[PastRun, ...]
    #: Whether the running attempt should have ended, but its function has not returned.
    is_stuck: bool = False
    #: Whether the current run has been cancelled, but has not ended yet.
    is_cancel_requested: bool = False


def status_of(fields: Mapping[str, Any]) -> JobStatus:
    return build(
        JobStatus,
        fields,
        next_due=_time(fields["next_ms"]),
        last_success=_time(fields["last"]["ended_ms"]) if fields["last"] else None,
        run=_current_run(fields["run"]),
        given_up_run=_current_run(fields["given_up_run"]),
        history=tuple(map(_past_run, fields["history"])),
    )


def _current_run(fields: Mapping[str, Any] | None) -> CurrentRun | None:
    if fields is None:
        return None
    return build(
        CurrentRun, fields, due=_time(fields["due_ms"]), retry_at=_time(fields["retry_ms"])
    )


def _past_run(fields: Mapping[str, Any]) -> PastRun:
    times = {name: _time(fields[f"{name}_ms"]) for name in ("due", "began", "ended")}
    return build(PastRun, fields, **times)


def _time(ms: int | None) -> datetime | None:
    return None if ms is None else datetime.fromtimestamp(ms / 1000, UTC)
