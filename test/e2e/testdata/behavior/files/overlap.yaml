openapi: 3.0.3
info: {title: Overlapping routes, version: "1"}
paths:
  /orders/export:
    get: {operationId: exportOrders}
  /orders/{id}:
    get:
      operationId: getOrder
      parameters:
        - {name: id, in: path, required: true, schema: {type: string}}
