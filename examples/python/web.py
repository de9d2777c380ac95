"""A WSGI app whose workers share a counter. Its job runs in a process of its own:

python -m quorate &
gunicorn --workers=3 web:app &
python web.py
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


if __name__ == "__main__":
    cluster.serve(cluster.job("report", report, cron="*/2 * * * * *"))
