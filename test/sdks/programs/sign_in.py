"""Signs in with only a URL, using the official SDK: sign_in.py URL

It prints the authorization request, reads the redirect from standard input, calls a tool, and calls
it again after its token was refreshed.
"""

import asyncio
import sys
from urllib.parse import parse_qs, urlparse

import httpx
from mcp import ClientSession
from mcp.client.auth import OAuthClientProvider
from mcp.client.streamable_http import streamable_http_client
from mcp.shared.auth import OAuthClientMetadata


class Storage:
    tokens = client = None

    async def get_tokens(self):
        return self.tokens

    async def set_tokens(self, tokens):
        self.tokens = tokens

    async def get_client_info(self):
        return self.client

    async def set_client_info(self, client):
        self.client = client


async def redirect(request):
    print(request, flush=True)


async def callback():
    response = parse_qs(urlparse(sys.stdin.readline().strip()).query)
    return response["code"][0], response["state"][0]


async def main(url):
    storage = Storage()
    metadata = OAuthClientMetadata(client_name="Python SDK", redirect_uris=["http://localhost:1/callback"])
    auth = OAuthClientProvider(url, metadata, storage, redirect, callback)
    async with (
        httpx.AsyncClient(auth=auth, timeout=30) as http,
        streamable_http_client(url, http_client=http) as (read, write, _),
        ClientSession(read, write) as session,
    ):
        await session.initialize()
        first = storage.tokens.refresh_token
        while storage.tokens.refresh_token == first:
            await session.call_tool("wiki__whoami")
            await asyncio.sleep(0.25)
        print("called again:", (await session.call_tool("wiki__whoami")).content[0].text)


asyncio.run(main(sys.argv[1]))
