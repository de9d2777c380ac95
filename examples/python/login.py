"""A passwordless login service with expiring codes, a rate limit and an outbox.

Start three instances, each with a node of its own:

    export CLUSTER_SEED_NODES=127.0.0.1:7001,127.0.0.1:7002,127.0.0.1:7003
    CLUSTER_PORT=7001 uvicorn login:app --port=8001    # and 7002, 7003

Or start any number of them on PostgreSQL:

    STATE_URL=postgresql://login@localhost/login uvicorn login:app --port=8001

POST {"email": ..} to /codes, and one instance prints the mail. Then POST {"email": .., "code": ..}
to /sessions.
"""

import asyncio
import os
import secrets
import signal
import sys
import uuid
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

import quorate
from fastapi import FastAPI, HTTPException, Request, Response
from pydantic import BaseModel, Field

CODES_PER_HOUR = 5
GUESSES_PER_CODE = 3
CODE_TTL = 600
SESSION_TTL = 24 * 3600


def shared_state() -> quorate.Client:
    if url := os.environ.get("STATE_URL"):
        return quorate.connect(url)
    seeds = os.environ.get("CLUSTER_SEED_NODES")
    if not seeds:
        sys.exit("set STATE_URL, or CLUSTER_SEED_NODES and CLUSTER_PORT")
    port = os.environ["CLUSTER_PORT"]
    bind, directory = f"127.0.0.1:{port}", f"quorate-data/{port}"
    return quorate.Node(f"n{port}", data_dir=directory, bind=bind, seeds=seeds, failover=False)


state = shared_state()


async def send_mails(run: quorate.Run) -> None:
    """A crash before the delete repeats a mail, so a real mailer uses `key` for idempotency."""
    for key, mail in (await state.json.list("outbox/")).items():
        print(f"to {mail['to']}: your code is {mail['code']}", flush=True)
        await state.delete(key)


async def run_mailer() -> None:
    try:
        await state.job("mailer", send_mails, every=1, timeout=60, attempts=3).run()
    except quorate.Error:
        signal.raise_signal(signal.SIGTERM)  # The node has failed, and needs a restart.
        raise


@asynccontextmanager
async def lifespan(_: FastAPI) -> AsyncIterator[None]:
    async with state, asyncio.TaskGroup() as tasks:
        mailer = tasks.create_task(run_mailer())
        yield
        mailer.cancel()


app = FastAPI(lifespan=lifespan)


@app.exception_handler(quorate.Error)
async def unavailable(_: Request, error: quorate.Error) -> Response:
    print(error, file=sys.stderr)
    return Response(status_code=504 if isinstance(error, quorate.Unknown) else 503)


class User(BaseModel):
    email: str = Field(max_length=254, pattern=r"^\S+@\S+$")


class Guess(User):
    code: str = Field(pattern=r"^[0-9]{6}$")


@app.post("/codes", status_code=202)
async def request_code(user: User) -> None:
    code = f"{secrets.randbelow(10**6):06}"

    def count(requests: int) -> int:
        if requests >= CODES_PER_HOUR:
            raise HTTPException(429, "too many codes; try again later")
        return requests + 1

    async def store(tx: quorate.JsonTx) -> None:
        await tx.update(f"rate/{user.email}", count, default=0, ttl=3600)
        await tx.set(f"code/{user.email}", {"code": code, "guesses": 0}, ttl=CODE_TTL)
        await tx.set(f"outbox/{uuid.uuid4()}", {"to": user.email, "code": code})

    await state.json.transact(store)


@app.post("/sessions")
async def log_in(guess: Guess) -> dict[str, str]:
    key, token = f"code/{guess.email}", secrets.token_urlsafe()

    async def redeem(tx: quorate.JsonTx) -> bool:
        stored = await tx.get(key)
        if stored is None or stored["guesses"] >= GUESSES_PER_CODE:
            return False
        if not secrets.compare_digest(stored["code"], guess.code):
            # `set` would make the code permanent, and raising here would undo this write.
            await tx.update(key, lambda it: it | {"guesses": it["guesses"] + 1})
            return False
        await tx.delete(key)
        await tx.set(f"session/{token}", guess.email, ttl=SESSION_TTL)
        return True

    if not await state.json.transact(redeem):
        raise HTTPException(401, "the code is wrong or has expired")
    return {"token": token}
