"""Notices a call that has returned its function's body, instead of running it.

A decorator hides a generator or an async function. It may also run that function to its end, so
only the result shows whether anything is wrong.
"""

import inspect
from collections.abc import Callable
from types import FrameType


def refuse(name: str, function: Callable[..., object], result: object, run: object = None) -> None:
    """Raises if `result` is the unfinished body of `function`, or a call that was given `run`.

    Any other generator is the ordinary result of a function that has done its work.

    A decorator without `functools.wraps` hides its generator from this check.
    """
    # The context managers of `contextlib` keep their generator in this field.
    body = inspect.getattr_static(result, "gen", result)
    frame = _frame_of(body)
    if frame is None:
        return
    call = inspect.getargvalues(frame)
    takes_run = run is not None and any(call.locals.get(it) is run for it in call.args)
    if takes_run or _yields(inspect.unwrap(function, stop=_yields)):
        raise TypeError(
            f"{name} has only created the {type(body).__name__} {frame.f_code.co_name}(), so its "
            "body has not run: await it or iterate over it during the call"
        )


def _frame_of(body: object) -> FrameType | None:
    if inspect.isgenerator(body):
        return body.gi_frame
    if inspect.isasyncgen(body):
        return body.ag_frame
    return body.cr_frame if inspect.iscoroutine(body) else None


def _yields(function: Callable[..., object]) -> bool:
    return inspect.isgeneratorfunction(function) or inspect.isasyncgenfunction(function)


def refuse_coroutine(name: str, result: object) -> None:
    """The blocking client has no event loop that could run it."""
    if inspect.iscoroutine(result):
        result.close()
        raise TypeError(f"{name} has returned a coroutine: for async functions, use quorate.connect")
