"""Runs jobs with the client of SDK 1. See Job in test/internal/fixture/jobs.go.

The first line of input is a JSON list of jobs, and the second line releases late responses. The
output is a JSON list of reports. The client python-tasks uses the experimental task API, and the
client python does not.
"""

import asyncio
import json
import sys

import httpx
from mcp import ClientSession, types
from mcp.client.streamable_http import streamable_http_client

TIMEOUT = 40  # seconds, for each call


async def call(session, job, name, arguments, outcome):
    if job["client"] == "python":
        return await session.call_tool(name, arguments)
    tasks = session.experimental
    task_id = (await tasks.call_tool_as_task(name, arguments)).task.taskId
    outcome["task"] = True
    if job["action"] == "abort":
        status = (await tasks.cancel_task(task_id)).status
        return types.CallToolResult(content=[types.TextContent(type="text", text=status)])
    async for task in tasks.poll_task(task_id):
        if task.status == "input_required":
            break  # the server sends its requests on the stream of tasks/result
    return await tasks.get_task_result(task_id, types.CallToolResult)


async def run(job, released, tls):
    async def elicit(_context, params):
        if job["action"] in ("decline", "cancel"):
            return types.ElicitResult(action=job["action"])
        if job["action"] == "late":
            await released
        values = {"name": "Ada", "confirm": True}
        content = {name: values[name] for name in params.requestedSchema["properties"]}
        return types.ElicitResult(action="accept", content=content)

    headers = {"Authorization": f"Bearer {job['token']}"}
    async with (
        httpx.AsyncClient(headers=headers, timeout=TIMEOUT, verify=tls) as http,
        streamable_http_client(job["url"], http_client=http) as (read, write, _),
        ClientSession(read, write, elicitation_callback=elicit) as session,
    ):
        report = {"era": (await session.initialize()).protocolVersion, "results": []}
        report["tools"] = [tool.name for tool in (await session.list_tools()).tools]
        for each in job["calls"]:
            outcome = {}
            try:
                async with asyncio.timeout(TIMEOUT):
                    result = await call(session, job, each["tool"], each["arguments"], outcome)
                if failure := (result.meta or {}).get("io.github.mcpraft/error"):
                    raise RuntimeError(failure["message"])  # the gateway has failed the call
                outcome["text"] = "".join(item.text for item in result.content)
                outcome["isError"] = result.isError
            except Exception as error:
                outcome["error"] = f"{type(error).__name__}: {error}"
            report["results"].append(outcome)
        return report


async def main():
    jobs = json.loads(sys.stdin.readline())
    released = asyncio.create_task(asyncio.to_thread(sys.stdin.readline))
    tls = httpx.create_ssl_context()  # shared, because it is slow to create
    reports = await asyncio.gather(*(run(job, released, tls) for job in jobs), return_exceptions=True)
    print(json.dumps([r if isinstance(r, dict) else {"error": repr(r)} for r in reports]))


asyncio.run(main())
