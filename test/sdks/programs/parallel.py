"""Calls add many times at once, each in a new session: parallel.py LIBRARY URL TOKEN TOOL COUNT

LIBRARY is langchain, or sdk1 for the same requests without the adapter.
"""

import asyncio
import sys
from collections import Counter

import httpx
from mcp import ClientSession
from mcp.client.streamable_http import streamable_http_client

library, url, token, tool_name, count = sys.argv[1:]
tls = httpx.create_ssl_context()  # shared, because each new one blocks the event loop


def http_client(**_):
    return httpx.AsyncClient(headers={"Authorization": f"Bearer {token}"}, timeout=120, verify=tls)


async def sdk1():
    async def call(arguments):
        async with (
            http_client() as http,
            streamable_http_client(url, http_client=http) as (read, write, _),
            ClientSession(read, write) as session,
        ):
            await session.initialize()
            return (await session.call_tool(tool_name, arguments)).content[0].text

    return call


async def langchain():
    from langchain_mcp_adapters.client import MultiServerMCPClient

    connection = {"transport": "streamable_http", "url": url, "httpx_client_factory": http_client}
    tools = await MultiServerMCPClient({"gateway": connection}).get_tools()
    tool = next(tool for tool in tools if tool.name == tool_name)

    async def call(arguments):
        return (await tool.ainvoke(arguments))[0]["text"]

    return call


def describe(result):
    while isinstance(result, BaseExceptionGroup):
        result = result.exceptions[0]
    return repr(result)


async def main():
    call = await {"sdk1": sdk1, "langchain": langchain}[library]()
    calls = [call({"a": i, "b": 1}) for i in range(int(count))]
    results = await asyncio.gather(*calls, return_exceptions=True)
    outcomes = Counter("ok" if r == str(i + 1) else describe(r) for i, r in enumerate(results))
    for outcome, times in outcomes.items():
        print(times, outcome)


asyncio.run(main())
