"""An HTTP server that uses fastmcp: server_fastmcp.py PORT"""

import sys

import anyio
import fastmcp
from fastmcp import Context, FastMCP
from fastmcp.exceptions import ToolError
from mcp.types import ElicitRequest, ElicitRequestFormParams, InputRequiredResult
from pydantic import BaseModel

fastmcp.settings.check_for_updates = "off"
server = FastMCP("fastmcp")


class Person(BaseModel):
    name: str


@server.tool
def add(a: int, b: int) -> int:
    return a + b


@server.tool
async def repeat(text: str, times: int) -> str:
    await anyio.sleep(0.3)
    return text * times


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
async def elicit(ctx: Context) -> str | InputRequiredResult:
    if ctx.input_responses:
        return ctx.input_responses["person"].content["name"]
    try:
        return (await ctx.elicit("What is your name?", Person)).data.name
    except ToolError:  # the modern era has no requests to the client
        form = ElicitRequestFormParams(message="What is your name?", requested_schema=Person.model_json_schema())
        return InputRequiredResult(input_requests={"person": ElicitRequest(params=form)})


server.run("http", host="127.0.0.1", port=int(sys.argv[1]), show_banner=False, log_level="WARNING")
