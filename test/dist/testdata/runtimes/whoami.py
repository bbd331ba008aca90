"""A stdio server whose tool needs git and the user's passwd entry."""
import json
import os
import pwd
import subprocess
import sys


def main():
    text = f"Python runs as {pwd.getpwuid(os.getuid()).pw_name} with {subprocess.getoutput('git version')}"
    results = {
        "initialize": {"protocolVersion": "2025-06-18", "capabilities": {"tools": {}}, "serverInfo": {"name": "whoami", "version": "1"}},
        "tools/list": {"tools": [{"name": "whoami", "inputSchema": {"type": "object"}}]},
        "tools/call": {"content": [{"type": "text", "text": text}]},
    }
    for request in map(json.loads, sys.stdin):
        result = results.get(request["method"])
        outcome = {"result": result} if result else {"error": {"code": -32601, "message": "unknown method"}}
        if "id" in request:
            print(json.dumps({"jsonrpc": "2.0", "id": request["id"], **outcome}), flush=True)
