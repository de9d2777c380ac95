"""A WSGI app whose workers share a counter and a job. It is also its own gunicorn configuration:

python -m quorate &
gunicorn --preload --workers=3 --config=web.py web:app
"""

import os
from wsgiref.types import StartResponse, WSGIEnvironment

import quorate.sync

cluster = quorate.sync.connect(os.environ.get("CLUSTER_SEED_NODES", "127.0.0.1:7946"))


def app(_: WSGIEnvironment, start_response: StartResponse) -> list[bytes]:
    visits = cluster.json.update("visits", lambda count: count + 1, default=0)
    start_response("200 OK", [("Content-Type", "text/plain")])
    return [b"%d\n" % visits]


def report(run: quorate.sync.Run) -> None:
    print(f"report for {run.due:%H:%M:%S}", flush=True)


def post_worker_init(_: object) -> None:
    """gunicorn calls this in each worker. One of them runs the job."""
    cluster.job("report", report, cron="*/2 * * * * *").start()
