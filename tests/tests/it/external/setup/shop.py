"""A service with an embedded node. Its primary answers on port 3000."""

import asyncio
import logging

import quorate


async def answer(reader, writer):
    await reader.readuntil(b"\r\n\r\n")
    writer.write(b"HTTP/1.0 200 OK\r\n\r\nopen\n")
    writer.close()


async def serve(run):
    async with await asyncio.start_server(answer, "0.0.0.0", 3000):
        await run.ends()


async def main():
    async with quorate.Node(config=quorate.read_config("/etc/quorate/quorate.toml")) as node:
        await node.serve(node.as_primary(serve))


logging.basicConfig(level=logging.INFO)
asyncio.run(main())
