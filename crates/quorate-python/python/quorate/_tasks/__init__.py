"""Starts, follows and cancels the tasks and threads in which the asyncio API runs your code."""
