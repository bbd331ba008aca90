"""Connects to an MCP server with each client library.

Each function yields a client that has call_tool(name, arguments), and the name of the keyword
argument that takes a progress callback. A function imports its library when it is called, because
mcp 1.x and 2.x cannot be installed in one environment.
"""

from contextlib import asynccontextmanager
from datetime import timedelta
from functools import partial

from mcp import types

TIMEOUT = 120  # seconds; longer than the tests wait, so that a timeout cannot hide a lost response


async def elicit(_context, _params):
    return types.ElicitResult(action="accept", content={"name": "Ada"})


async def sample(_context, _params):
    content = types.TextContent(type="text", text="blue")
    return types.CreateMessageResult(role="assistant", content=content, model="test")


@asynccontextmanager
async def sdk1(url, headers, on_log, timeout=None):
    import httpx
    from mcp import ClientSession
    from mcp.client.streamable_http import streamable_http_client

    async with (
        httpx.AsyncClient(headers=headers, timeout=TIMEOUT) as http,
        streamable_http_client(url, http_client=http) as (read, write, _),
        ClientSession(
            read,
            write,
            read_timeout_seconds=timeout,
            elicitation_callback=elicit,
            sampling_callback=sample,
            logging_callback=on_log,
        ) as session,
    ):
        await session.initialize()
        yield session, "progress_callback"


@asynccontextmanager
async def sdk2(mode, url, headers, on_log):
    import httpx2
    from mcp import Client
    from mcp.client.streamable_http import streamable_http_client

    async with (
        httpx2.AsyncClient(headers=headers, timeout=TIMEOUT) as http,
        Client(
            streamable_http_client(url, http_client=http),
            mode=mode,
            elicitation_callback=elicit,
            sampling_callback=sample,
            logging_callback=on_log,
            log_level="info",
        ) as client,
    ):
        yield client, "progress_callback"


@asynccontextmanager
async def fastmcp(url, headers, on_log):
    from fastmcp import Client
    from fastmcp.client.transports import StreamableHttpTransport

    async def accept(_message, response_type, _params, _context):
        return response_type(name="Ada")

    async with Client(
        StreamableHttpTransport(url, headers=headers),
        elicitation_handler=accept,
        sampling_handler=lambda _messages, params, context: sample(context, params),
        log_handler=on_log,
    ) as client:
        yield client, "progress_handler"


@asynccontextmanager
async def openai_agents(url, headers, _on_log):
    from agents.mcp import MCPServerStreamableHttp

    params = {"url": url, "headers": headers, "timeout": TIMEOUT}
    async with MCPServerStreamableHttp(params, client_session_timeout_seconds=TIMEOUT) as server:
        yield server, None


CONNECT = {
    "sdk1": sdk1,
    "sdk1-5s": partial(sdk1, timeout=timedelta(seconds=5)),  # as in the OpenAI Agents SDK
    "sdk2-legacy": partial(sdk2, "legacy"),
    "sdk2-auto": partial(sdk2, "auto"),
    "sdk2-modern": partial(sdk2, "2026-07-28"),
    "fastmcp": fastmcp,
    "openai-agents": openai_agents,
}
