"""An HTTP server that uses fastmcp: server_fastmcp.py PORT"""

import sys

import anyio
import fastmcp
from fastmcp import Context, FastMCP
from pydantic import BaseModel

fastmcp.settings.check_for_updates = "off"
server = FastMCP("fastmcp")


class Person(BaseModel):
    name: str


@server.tool
def add(a: int, b: int) -> int:
    return a + b


@server.tool
async def progress(label: str, steps: int, ctx: Context) -> str:
    for step in range(1, steps + 1):
        await ctx.report_progress(step, steps, label)
        await anyio.sleep(0.5)
    return "done"


@server.tool
async def log(ctx: Context) -> str:
    await ctx.info("working")
    return "done"


@server.tool
async def elicit(ctx: Context) -> str:
    return (await ctx.elicit("What is your name?", Person)).data.name


@server.tool
async def sample(ctx: Context) -> str:
    return (await ctx.sample("Name a color.", max_tokens=10)).text


server.run("http", host="127.0.0.1", port=int(sys.argv[1]), show_banner=False, log_level="WARNING")
