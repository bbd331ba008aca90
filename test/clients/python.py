"""The calls that are recorded of each Python client: python.py LIBRARY URL TOKEN

LIBRARY is a name in test/sdks/programs/libraries.py. The slow call has no progress callback, so the server
sends nothing until the result. For the SDK 2 it lasts until the first keep-alive, which starts that client's stream.
"""

import asyncio
import sys
from pathlib import Path

sys.path.append(str(Path(__file__).parent.parent / "sdks" / "programs"))
from libraries import CONNECT


async def main(library, url, token):
    async with CONNECT[library](url, {"Authorization": f"Bearer {token}"}, None) as (client, _):
        await client.list_tools()
        await client.call_tool("demo__add", {"a": 2, "b": 3})
        try:
            await client.call_tool("demo__slow", {"steps": 4, "delay_ms": 4500 if library.startswith("sdk2") else 500})
        except Exception as error:
            print("the interrupted call failed:", error)
        await client.call_tool("demo__echo", {"text": "still connected"})


asyncio.run(main(*sys.argv[1:]))
