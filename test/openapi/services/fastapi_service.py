"""A FastAPI service with default settings. Usage: python fastapi_service.py PORT"""

import asyncio
import sys
from typing import Annotated

import uvicorn
from fastapi import FastAPI, Form, Header, Query, UploadFile
from fastapi.responses import RedirectResponse, Response, StreamingResponse
from pydantic import BaseModel

from record import PDF, record

app = FastAPI()


class Filter(BaseModel):
    TenantId: str | None = None
    status: str | None = None


class Party(BaseModel):
    name: str
    tenantId: str


class Order(BaseModel):
    customer: Party
    recipients: list[Party]


@app.get("/users/me")
def current():
    return record("GET /users/me", [])


@app.get("/users/{name}")
def user(name: str, tenantId: str):
    return record("GET /users/{name}", [tenantId], name=name)


@app.get("/users/{name}/salary")
def salary(name: str):
    return record("GET /users/{name}/salary", [], name=name)


@app.get("/users/{name}/report")
def report(name: str, tenantid: Annotated[str, Header()]):
    record("GET /users/{name}/report", [tenantid], name=name)
    return Response(PDF, media_type="application/pdf")


@app.get("/orders")
def orders(query: Annotated[Filter, Query()]):
    return record("GET /orders", [query.TenantId], status=query.status)


@app.post("/orders")
def create(order: Order):
    tenants = [party.tenantId for party in [order.customer, *order.recipients]]
    record("POST /orders", tenants, body=order.model_dump())
    return RedirectResponse("/orders/1", 303)


@app.post("/files")
def upload(tenantId: Annotated[str, Form()], file: UploadFile, preview: UploadFile | None = None):
    names = [upload.filename for upload in (file, preview) if upload]
    return record("POST /files", [tenantId], file=file.file.read(), preview=preview and preview.file.read(), names=names)


@app.get("/events")
def events(tenantId: str):
    async def ticks():
        while True:
            yield "data: tick\n\n"
            await asyncio.sleep(0.2)

    record("GET /events", [tenantId])
    return StreamingResponse(ticks(), media_type="text/event-stream")


uvicorn.run(app, port=int(sys.argv[1]))
