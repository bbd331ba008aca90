"""A stateful HTTP server that uses mcp 1.x: server_sdk1.py PORT

Up to 1.28.1, the SDK sends progress and sampling requests on the GET stream, not on the
stream of the call.
"""

import sys

import anyio
from mcp.server.fastmcp import Context, FastMCP
from mcp.types import SamplingMessage, TextContent
from pydantic import BaseModel

server = FastMCP("sdk1", host="127.0.0.1", port=int(sys.argv[1]), log_level="WARNING")


class Person(BaseModel):
    name: str


@server.tool()
def add(a: int, b: int) -> int:
    return a + b


@server.tool()
async def silent(label: str) -> str:
    """Sends nothing for a minute. After 100 ms, it prints a line that the test waits for."""
    await anyio.sleep(0.1)
    print(f"running <{label}>", flush=True)
    await anyio.sleep(60)
    return "done"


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
async def elicit(ctx: Context) -> str:
    return (await ctx.elicit("What is your name?", Person)).data.name


@server.tool()
async def sample(ctx: Context) -> str:
    message = SamplingMessage(role="user", content=TextContent(type="text", text="Name a color."))
    with anyio.move_on_after(10):
        return (await ctx.session.create_message([message], max_tokens=10)).content.text
    return "no response to the sampling request"


@server.tool()
def version(ctx: Context) -> str:
    return ctx.session.client_params.protocolVersion


server.run("streamable-http")
