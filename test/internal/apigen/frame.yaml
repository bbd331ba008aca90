openapi: 3.1.0
info:
  title: mcpraft admin API
  version: "1"
  license:
    name: Apache-2.0
    identifier: Apache-2.0
  description: |
    Any node can serve any request. Writes are forwarded to the leader. Within version 1, fields,
    parameters and routes can be added, but are never renamed, removed or redefined. Clients must
    ignore unknown fields.

    **Authentication.** Every route except the health probes requires a bearer token: the token in
    `auth.bootstrap_token_file`, an API token with `admin` or with roles, or a JWT issued for the
    issuer's admin audience. An API token or JWT that is only for MCP gets a 403.

    **Upgrades.** While the cluster version is below that of the previous release, writes get a 503
    whose message has the steps of the upgrade. The exceptions are adding, draining and removing a
    member, and ending a hold on the version. Reads and the dry run of an apply still work.

    **Names.** A response that mentions users of an identity provider also has the member `names`
    (see the schema `Names`). It has the names that the caller is allowed to read. The parameter
    `user` also accepts a verified email address and, in a read, a name, if the caller has the
    permission `users.read`.

    **Reads.** The parameters `consistency`, `min_index` and `max_staleness` set how fresh a read
    must be. The response headers `Mcpraft-Index`, `Mcpraft-Timeline`, `Mcpraft-Consistency` and
    `Mcpraft-Staleness` report how fresh it is, and a single record also has an `ETag`. The default
    is `linearizable` for a single record and `bounded` for a list. The status, digest, workers and
    leader routes describe the responding node and default to `any`.

    **Writes.** `If-Match` turns a write into a compare-and-set. `Idempotency-Key` makes a write
    safe to retry for 24 hours: the same request gets the same response, with `Idempotency-Replayed:
    true`, and a different request with the same key gets a 422. Without either header, a retry can
    apply a change twice. `Mcpraft-Index` and `Mcpraft-Timeline` identify the write's position in
    the log. Pass the index as `min_index` to read your write on any node.

    **Errors.** An error is a JSON object with a machine-readable code and a human-readable message.
    No part of a failed request is applied, unless the code is `outcome_unknown`, in which case it
    might have been. Errors that can be retried include `Retry-After`.

    **Timeouts.** Set `Mcpraft-Timeout` to the time that the client will wait, as a duration such as
    `10s`. The node responds slightly earlier with what it knows by then. It responds after 25 s at
    most, or after 8 s if the header is absent.

    **Validation.** The node rejects unknown parameters and fields, duplicate fields, bodies larger
    than 1 MiB, nesting deeper than 64 levels, and invalid UTF-8. The error gives the location of
    the problem. Headers are limited to 32 KiB.

    **Streaming.** To run many operations concurrently over one connection, send `GET /v1/stream`
    with `Upgrade: mcpraft-stream/1`. See docs/format/stream.md.
servers:
  - url: http://127.0.0.1:7441
security:
  - token: []
tags:
  - name: registry
  - name: sessions
  - name: tasks
  - name: usage
    description: Totals of calls, and unused objects.
  - name: users
  - name: upstreams
  - name: tokens
  - name: credentials
  - name: connections
  - name: sign-ins
  - name: virtual servers
  - name: tools
  - name: access
  - name: limits
  - name: audit
  - name: cluster
  - name: node
  - name: backups
  - name: pitr
  - name: firewall
  - name: guardrails
    description: >-
      Guardrails are at /v1/guardrails; see the tag configuration. GET /v1/kinds has their schema.
  - name: configuration
    description: >-
      A write to an object that files declare is a conflict, unless it is an emergency action or has
      the header `Mcpraft-Override: true`. See docs/guides/apply.md. A kind that has no routes of its
      own on this page has PUT, PATCH, GET and DELETE at /v1/PLURAL/{name}, and a list at /v1/PLURAL. They
      work like the routes of /v1/limits. The body of PUT is the spec, and responses have the fields
      name, spec, created, updated and revision. A PUT replaces the whole object. A client can
      state the cluster version that it was written for in the header `Mcpraft-Client-Version`. An
      update or an apply is then invalid if the stored object has a value in a newer field. A
      request without the header knows every field.
      A PUT that changes nothing in an upstream or a guardrail returns its
      current revision, unless it has the header `Mcpraft-New-Revision: true`.
      A PUT or a test that gives an upstream a new origin and retains one of its credentials is
      invalid, unless it has the header `Mcpraft-Move-Credentials: true`.
      A PUT, an apply or a revert that changes a package or a command first runs a trial. Until it
      ends, the request fails as `unavailable` with the details `trial` and `progress`, and changes
      nothing. Repeat the same request. `Prefer: wait=SECONDS` limits how long each request waits. The
      error of a failed trial has the detail `output`.
      GET of one object can add warnings in the field notes.
paths:
  # PATHS
  /livez:
    get:
      operationId: livez
      tags: [node]
      security: []
      summary: Check liveness. The result never depends on a leader.
      parameters:
        - $ref: "#/components/parameters/Verbose"
        - $ref: "#/components/parameters/Exclude"
      responses:
        "200": {$ref: "#/components/responses/Health"}
        "503": {$ref: "#/components/responses/Health"}
  /readyz:
    get:
      operationId: readyz
      tags: [node]
      security: []
      summary: Check whether the node is ready to receive traffic.
      description: A node that has been ready still passes when the cluster has no leader. A node with a slow or full disk, or one that lags, fails while other nodes are healthy.
      parameters:
        - name: voter
          in: query
          description: Also fail while the node has no leader or no vote, and until every live voter has connected to it. For rolling restarts.
          schema: {type: boolean}
        - $ref: "#/components/parameters/Verbose"
        - $ref: "#/components/parameters/Exclude"
      responses:
        "200": {$ref: "#/components/responses/Health"}
        "503": {$ref: "#/components/responses/Health"}
  /startupz:
    get:
      operationId: startupz
      tags: [node]
      security: []
      summary: Check whether the node has finished starting.
      description: >-
        While startup is waiting for a root key, the response always lists the check that names the
        key and the error.
      parameters:
        - $ref: "#/components/parameters/Verbose"
        - $ref: "#/components/parameters/Exclude"
      responses:
        "200": {$ref: "#/components/responses/Health"}
        "503": {$ref: "#/components/responses/Health"}
components:
  securitySchemes:
    token:
      type: http
      scheme: bearer
  parameters:
    Consistency:
      name: consistency
      in: query
      description: >-
        `linearizable` reflects every write acknowledged before the request. `bounded` is at most
        `max_staleness` behind, as measured by the node. `any` returns the node's local state.
      schema: {type: string, enum: [linearizable, bounded, any]}
    MinIndex:
      name: min_index
      in: query
      description: Wait until the node has applied this index.
      schema: {type: integer, minimum: 1}
    Timeline:
      name: timeline
      in: query
      description: >-
        The Mcpraft-Timeline that was returned with `min_index`. If the cluster has been restored
        since, the read fails with 412.
      schema: {type: string}
    MaxStaleness:
      name: max_staleness
      in: query
      description: >-
        The bound for `bounded` reads, as a duration such as 500ms. Defaults to 5s. A replica that
        is further behind responds with 503.
      schema: {type: string}
    IfMatch:
      name: If-Match
      in: header
      description: The ETag that the record must have. Lists, weak tags and `*` are not supported.
      schema: {type: string, pattern: '^"[1-9][0-9]*"$'}
    IdempotencyKey:
      name: Idempotency-Key
      in: header
      description: >-
        1 to 128 visible ASCII characters, unique for each request. Keys are retained for 24 hours,
        up to 10,000 per caller and 1,000,000 per cluster. Beyond these limits, a write with a new
        key fails with 429. Writes without a key are not affected.
      schema: {type: string, minLength: 1, maxLength: 128}
    Upgrade:
      name: Upgrade
      in: header
      required: true
      schema: {type: string, const: mcpraft-stream/1}
    Verbose:
      name: verbose
      in: query
      description: List the checks.
      allowEmptyValue: true
      schema: {type: boolean}
    Exclude:
      name: exclude
      in: query
      description: Comma-separated names of checks to skip.
      schema: {type: string}
  headers:
    Index: {description: "The log index that the response reflects, or at which the change was committed.", schema: {type: integer}}
    Timeline: {description: The log history that the index belongs to., schema: {type: string}}
    ETag: {description: The revision of the record., schema: {type: string}}
    Replayed: {description: True if this is the stored response to an earlier request with the same Idempotency-Key., schema: {type: boolean}}
    RetryAfter: {description: Seconds to wait before retrying., schema: {type: integer}}
  responses:
    Receipt:
      description: The change is committed and applied.
      headers:
        Mcpraft-Index: {$ref: "#/components/headers/Index"}
        Mcpraft-Timeline: {$ref: "#/components/headers/Timeline"}
        ETag: {$ref: "#/components/headers/ETag"}
        Idempotency-Replayed: {$ref: "#/components/headers/Replayed"}
      content: {application/json: {schema: {$ref: "#/components/schemas/Receipt"}}}
    Health:
      description: 200 if every check passes, otherwise 503.
      content: {application/json: {schema: {$ref: "#/components/schemas/Health"}}}
    Error:
      description: The request failed.
      headers:
        Retry-After: {$ref: "#/components/headers/RetryAfter"}
      content: {application/json: {schema: {$ref: "#/components/schemas/Error"}}}
  schemas:
    Duration:
      type: string
      description: A Go duration with millisecond precision, such as 1m30s.
      examples: [30m0s]
    # SCHEMAS
