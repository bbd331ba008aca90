"""Calls tools with one of the clients in libraries.py: client.py LIBRARY

It reads one JSON object per line and prints one for each:

    {"url": URL, "token": TOKEN}                        closes the client and connects a new one
    {"tool": NAME, "arguments": {}, "progress": false}  calls a tool

Only the call is inside a try statement, as in an application. An error that escapes from the
library's context manager ends the program.
"""

import asyncio
import json
import sys

from libraries import CONNECT

outcome = {}  # of the current call


async def on_log(message):
    text = message.data["msg"] if isinstance(message.data, dict) else message.data
    outcome.setdefault("logs", []).append(f"{message.level}: {text}")


async def on_progress(progress, total, message):
    outcome.setdefault("progress", []).append(f"{message} {progress:g}/{total:g}")


async def call(client, progress_keyword, command):
    outcome.clear()
    options = {progress_keyword: on_progress} if command.get("progress") else {}
    try:
        result = await client.call_tool(command["tool"], command.get("arguments") or {}, **options)
        if failure := (result.meta or {}).get("io.github.mcpraft/error"):
            raise RuntimeError(failure["message"])  # the gateway has failed the call
        outcome["text"] = "".join(item.text for item in result.content)
        # SDK 1 names these fields as the protocol does.
        for name, other in ("isError", "is_error"), ("structuredContent", "structured_content"):
            outcome[name] = getattr(result, name, None) or getattr(result, other, None)
    except Exception as error:
        outcome["error"] = f"{type(error).__name__}: {error}"
    return outcome


async def exchange(response):
    """Prints a response and returns the next command, which is empty at the end of the input."""
    print(json.dumps(response), flush=True)
    return json.loads(await asyncio.to_thread(sys.stdin.readline) or "{}")


async def main(connect):
    command = json.loads(sys.stdin.readline())
    while command:
        headers = {"Authorization": f"Bearer {command['token']}"}
        async with connect(command["url"], headers, on_log) as (client, progress_keyword):
            await client.list_tools()
            command = await exchange({"text": "connected"})
            while "tool" in command:
                command = await exchange(await call(client, progress_keyword, command))


asyncio.run(main(CONNECT[sys.argv[1]]))
