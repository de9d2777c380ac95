"""A Telegram bot that survives the loss of a machine. Only the primary polls.

pip install aiogram
export BOT_TOKEN=.. CLUSTER_SEED_NODES=127.0.0.1:7001,127.0.0.1:7002,127.0.0.1:7003
CLUSTER_PORT=7001 python bot.py    # and 7002, 7003

No update is lost, and a planned move repeats no reply. A crash between a reply and the write of
the offset repeats that one reply.
"""

import asyncio
import logging
import os
import sys

import quorate
from aiogram import Bot, Dispatcher
from aiogram.client.session.aiohttp import AiohttpSession
from aiogram.client.telegram import TelegramAPIServer
from aiogram.types import Message

API = os.environ.get("BOT_API", "https://api.telegram.org")

#: A planned move waits for the current poll.
POLL_SECONDS = 2

#: Telegram keeps an update for a day, and may number the updates anew after a quiet week.
OFFSET_TTL = 2 * 24 * 3600


async def echo(message: Message) -> None:
    await message.answer(f"You said: {message.text}")


bot = Bot(os.environ["BOT_TOKEN"], AiohttpSession(api=TelegramAPIServer.from_base(API)))
dispatcher = Dispatcher()
dispatcher.message.register(echo)


async def poll(run: quorate.Run) -> None:
    """Replaces the library's loop, which confirms updates before it has handled them."""
    while not run.is_ending:
        offset = await run.state.json.get("bot/offset")
        try:
            updates = await bot.get_updates(offset=offset, timeout=POLL_SECONDS)
        except Exception:
            logging.getLogger("bot").exception("cannot fetch updates")
            await asyncio.sleep(1)
            continue
        for update in updates:
            if run.is_ending:
                return
            try:
                await dispatcher.feed_update(bot, update)
            except Exception:
                logging.getLogger("bot").exception("cannot handle update %d", update.update_id)
            await run.state.json.set("bot/offset", update.update_id + 1, ttl=OFFSET_TTL)


async def primary(run: quorate.Run) -> None:
    """A planned move lets `poll` finish its update. The loss of the role cancels it."""
    # New connections for each run, because a cancelled request may leave its pool unusable.
    async with bot, asyncio.TaskGroup() as tasks:
        tasks.create_task(poll(run))
        await run.ends()


async def main() -> None:
    port, seeds = os.environ["CLUSTER_PORT"], os.environ.get("CLUSTER_SEED_NODES")
    if not seeds:
        sys.exit("set CLUSTER_SEED_NODES, or each instance would be the primary of its own cluster")
    bind, directory = f"127.0.0.1:{port}", f"quorate-data/{port}"
    node = quorate.Node(f"n{port}", data_dir=directory, bind=bind, seeds=seeds)
    async with node:
        await node.serve(node.as_primary(primary))


if __name__ == "__main__":
    logging.basicConfig(level=logging.INFO)
    asyncio.run(main())
