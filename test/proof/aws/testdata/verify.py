"""Reads one request per line as JSON, and prints the signature that botocore computes for it."""

import base64
import json
import re
import sys

from botocore.auth import SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials

for line in sys.stdin:
    given = json.loads(line)
    received = {name.lower(): ",".join(values) for name, values in given["header"].items()}
    covered = re.search(r"SignedHeaders=([^,]+)", received["authorization"]).group(1).split(";")
    # AWS requires a signature to cover these headers.
    covered += ["host"] + [name for name in received if name.startswith("x-amz-")]
    request = AWSRequest(
        given["method"],
        "http://" + received["host"] + given["target"],
        data=base64.b64decode(given["body"] or ""),
        headers={name: received.get(name, "") for name in covered},
    )
    request.context["timestamp"] = received["x-amz-date"]
    auth = SigV4Auth(Credentials("", given["secret"]), "bedrock-agentcore", "us-west-2")
    print(auth.signature(auth.string_to_sign(request, auth.canonical_request(request)), request), flush=True)
