"""A mock of the calls of Telegram's Bot API that an echo bot makes."""

import asyncio
import contextlib
import time

from aiohttp import web

USER = {"id": 1, "is_bot": True, "first_name": "Echo", "username": "echo_bot"}


def _message(number, text):
    return {"message_id": number, "date": 1, "chat": {"id": 7, "type": "private"}, "text": text}


class ChatServer:
    """Like the real one, it forgets the updates below a poll's offset, and refuses two pollers.

    Each bot has the URL `http://ADDRESS/NAME`, which tells them apart.
    """

    def __init__(self):
        self.sent = 0
        #: The numbers of the answered updates, each with the bot that has answered.
        self.replies = []
        #: When each poll began, and whose it was.
        self.polls = []
        self.conflicts = 0
        self._pending = []
        self._poller = None

    @contextlib.asynccontextmanager
    async def serve(self, address):
        app = web.Application()
        app.router.add_post("/{name}/{token}/{method}", self._handle)
        runner = web.AppRunner(app, handler_cancellation=True, shutdown_timeout=0.1)
        await runner.setup()
        host, port = address.split(":")
        await web.TCPSite(runner, host, int(port)).start()
        try:
            yield self
        finally:
            await runner.cleanup()

    def send(self):
        self.sent += 1
        message = _message(self.sent, str(self.sent))
        self._pending.append({"update_id": self.sent, "message": message})

    async def _handle(self, request):
        name, method = request.match_info["name"], request.match_info["method"]
        form = await request.post()
        if method == "getUpdates":
            return await self._poll(name, int(form.get("offset", 0)), int(form["timeout"]))
        if method == "sendMessage":
            self.replies.append((int(form["text"].split()[-1]), name))
            await asyncio.sleep(0.03)  # So that moves often meet a reply in flight.
        result = USER if method == "getMe" else _message(0, form["text"])
        return web.json_response({"ok": True, "result": result})

    async def _poll(self, name, offset, timeout):
        self.polls.append((time.monotonic(), name))
        self._pending = [it for it in self._pending if it["update_id"] >= offset]
        self._poller = own = object()
        end = time.monotonic() + timeout
        while not self._pending and time.monotonic() < end and self._poller is own:
            await asyncio.sleep(0.01)
        if self._poller is not own:
            self.conflicts += 1
            refusal = {"ok": False, "error_code": 409, "description": "Conflict: two pollers"}
            return web.json_response(refusal, status=409)
        return web.json_response({"ok": True, "result": self._pending[:100]})
