"""Records the handlers that ran, for test/proof/openapi."""

import base64
import json

PDF = b"%PDF-1.4\n\xe2\xe3\xcf\xd3\n%%EOF\n"


def record(handler, tenants, **values):
    """Append a line to calls.jsonl in the working directory. Bytes are written as base64."""
    call = {"handler": handler, "tenants": tenants, "values": values}
    line = json.dumps(call, ensure_ascii=False, default=lambda b: base64.b64encode(b).decode())
    with open("calls.jsonl", "a", encoding="utf-8") as file:
        print(line, file=file)
    return {"handler": handler}
