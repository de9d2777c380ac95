"""The blocking client's jobs that spread over the processes."""

from collections.abc import Callable
from typing import Any, Unpack

from .._common import _arguments
from .._common._runs import JobOptions, JobSettings
from ._collections import Collection
from ._jobs import Job
from ._locks import Run


class Spread:
    """A named set of jobs that spread evenly over the processes that offer them."""

    def __init__(
        self, name: str, new_job: Callable[[JobSettings, Callable[..., object]], Job]
    ) -> None:
        self.name = _arguments.text("name", name)
        self._new_job = new_job

    def __repr__(self) -> str:
        return f"<quorate.sync.Spread {self.name!r}>"

    def job(self, name: str, work: Callable[[Run], object], **options: Unpack[JobOptions]) -> Job:
        """See `quorate.Spread.job`."""
        return self._new_job(JobSettings(name, spread=self.name, **options), work)

    def jobs_for(
        self,
        collection: Collection[Any],
        work: Callable[[str, Run], object],
        **options: Unpack[JobOptions],
    ) -> Job:
        """See `quorate.Spread.jobs_for`."""
        if not isinstance(collection, Collection):
            raise TypeError("jobs_for takes a collection: pass collection(prefix, Model)")
        prefix = collection._schema.prefix
        settings = JobSettings(prefix, spread=self.name, is_for_keys=True, **options)
        return self._new_job(settings, work)
