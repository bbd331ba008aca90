"""An HTTP server that uses mcp 2.x: server_sdk2.py PORT

Its server/discover result lists only 2026-07-28, although it also accepts initialize.
"""

import sys
from typing import Annotated

import anyio
from mcp.server.mcpserver import Context, Elicit, MCPServer, Resolve, Sample
from mcp.types import CreateMessageResult, SamplingMessage, TextContent
from pydantic import BaseModel

server = MCPServer("sdk2", log_level="WARNING")


class Person(BaseModel):
    name: str


def ask_user() -> Elicit[Person]:
    return Elicit("What is your name?", Person)


def ask_model() -> Sample:
    message = SamplingMessage(role="user", content=TextContent(type="text", text="Name a color."))
    return Sample([message], max_tokens=10)


@server.tool()
def add(a: int, b: int) -> int:
    return a + b


@server.tool()
async def repeat(text: str, times: int) -> str:
    await anyio.sleep(0.3)
    return text * times


@server.tool()
async def progress(label: str, steps: int, ctx: Context) -> str:
    for step in range(1, steps + 1):
        await ctx.report_progress(step, steps, label)
        await anyio.sleep(0.5)
    return "done"


@server.tool()
async def log(ctx: Context) -> str:
    await ctx.info("working")
    return "done"


@server.tool()
def elicit(person: Annotated[Person, Resolve(ask_user)]) -> str:
    return person.name


@server.tool()
async def elicit_in_call(ctx: Context) -> str:
    """Sends a request in the middle of the call, which only the legacy era allows."""
    return (await ctx.elicit("What is your name?", Person)).data.name


@server.tool()
def sample(result: Annotated[CreateMessageResult, Resolve(ask_model)]) -> str:
    return result.content.text


@server.tool()
def version(ctx: Context) -> str:
    return ctx.protocol_version


server.run("streamable-http", host="127.0.0.1", port=int(sys.argv[1]))
