openapi: 3.0.3
info: {title: Git, version: "1"}
paths:
  /projects/{id}:
    get:
      operationId: getProject
      parameters:
        - {name: id, in: path, required: true, description: The URL-encoded path, schema: {type: string}}
