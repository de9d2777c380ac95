"""What the asyncio API and the blocking API have in common."""
