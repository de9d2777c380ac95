"""Jobs that spread over the processes."""

from collections.abc import Callable
from typing import Any, Unpack

from ._collections import Collection
from ._common import _arguments
from ._common._runs import JobOptions, JobSettings
from ._jobs import Job, KeyWork, Work


class Spread:
    """A named set of jobs that spread evenly over the processes that offer them."""

    def __init__(self, name: str, new_job: Callable[[JobSettings, Callable[..., object]], Job]) -> None:
        self.name = _arguments.text("name", name)
        self._new_job = new_job

    def __repr__(self) -> str:
        return f"<quorate.Spread {self.name!r}>"

    def job(self, name: str, work: Work, **options: Unpack[JobOptions]) -> Job:
        """Like `Client.job`. A continuous job moves as in a shutdown, and others between runs."""
        return self._new_job(JobSettings(name, spread=self.name, **options), work)

    def jobs_for(
        self, collection: Collection[Any], work: KeyWork, **options: Unpack[JobOptions]
    ) -> Job:
        """Like `job`, for each key of `collection`. `work` gets the key and the run.

        A job is named by its full key, and starts when that appears. When the key is deleted, the
        job ends as in a shutdown, and is forgotten. A key that can't have a job is logged.
        """
        if not isinstance(collection, Collection):
            raise TypeError("jobs_for takes a collection: pass collection(prefix, Model)")
        prefix = collection._schema.prefix
        settings = JobSettings(prefix, spread=self.name, is_for_keys=True, **options)
        return self._new_job(settings, work)
