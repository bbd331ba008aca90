##@ Benchmarks
# To add a benchmark of test/bench, add a line with its arguments.

bench-core: BENCH = core ## benchmark the replicated core against etcd 3.7.3; prints JSON lines
outage: BENCH = outage -kills $(or $(KILLS),20) ## measure the outage after kill -9 and SIGSTOP of the leader, against etcd 3.7.3 in the same harness; KILLS=20 each
bench-availability: BENCH = availability -binaries bin/mcpraft,bin/mcpraft-$(RELEASE) $(ARGS) ## measure what users behind HAProxy see of each fault, also with the latest release; prints a Markdown table; needs root; ARGS='-faults hung -logs DIR'
soak: BENCH = soak -duration $(or $(TIME),30m) $(ARGS) ## run a mixed load on three nodes for TIME=30m; fails unless memory, goroutines and file descriptors level off; ARGS='-profile DIR'
bench-search: BENCH = search ## benchmark tool search; DATA=directory with tools.jsonl and queries; prints JSON lines
bench-front: BENCH = front -python '$(BENCH_PYTHON)' ## benchmark the MCP listener against nginx, HAProxy and ToolHive vMCP; prints JSON lines; skips peers that are not installed
bench-production: BENCH = production -python '$(BENCH_PYTHON)' $(ARGS) ## run the part of bench-front with TLS, SSE, large results and slow upstreams; ARGS='-cases all-py -profile DIR'
bench-memory: BENCH = memory-users ## measure resident memory with 5,000 users with different grants on 500 upstreams; prints JSON lines
bench-scale: BENCH = scale $(ARGS) ## measure memory, lists and configuration changes with up to 1,000 upstreams and 9,000 users; prints JSON lines; ARGS='-setting large'
bench-sizing: BENCH = sizing $(ARGS) ## measure memory and the CPU time of a call with up to 9,000 users, also under a memory limit that is too low; prints JSON lines; ARGS='-setting large'
bench-members: BENCH = members -duration 4s $(ARGS) ## measure the CPU time of a call with 1, 3, 5 and 9 members; prints JSON lines
bench-state: BENCH = state -before bin/mcpraft-$(RELEASE) -sessions $(or $(SESSIONS),100000) -duration 2s ## compare sessions, writes, snapshots and restores with the latest release; prints JSON lines; SESSIONS=100000
bench-scim: BENCH = scim $(ARGS) ## measure SCIM changes and memory with 10,000 and 100,000 users, and a deactivation under load; prints JSON lines; ARGS='-setting small'
bench-idle: BENCH = idle -duration 1m ## count the wakeups of an idle laptop node; prints JSON lines
bench-pipes: BENCH = pipes -duration 10s ## measure messages per second over TCP, TLS and WebSocket, and fan-out to 100,000 subscriptions; prints JSON lines
bench-cache: BENCH = cache -before '$(BEFORE)' ## benchmark cache hits, misses, Redis failure and memory use; prints JSON lines; BEFORE=a binary without a cache
bench-durability: BENCH = durability -sessions $(or $(SESSIONS),1000000) ## benchmark the log archive, snapshots and recovery against etcd; prints JSON lines; SESSIONS=1000000
bench-atrest: BENCH = atrest -sessions $(or $(SESSIONS),1000000) ## measure the overhead of encryption at rest; prints JSON lines; SESSIONS=1000000
bench-sandbox: BENCH = sandbox -rounds 9 -duration 1s ## measure the start time and call rate of a stdio server at each sandbox level; prints JSON lines
bench-moved: BENCH = moved -rounds 5 -duration 4s $(ARGS) ## measure the latency and memory that mcpraft setup adds to a stdio server; prints JSON lines
bench-logins: BENCH = logins -rounds 5 ## measure calls and refreshes with users' own accounts and sign-ins, and a node with 200,000 connections; prints JSON lines
bench-balance: BENCH = balance -rounds 5 -duration 4s ## compare calls with and without balancing over replicas; prints JSON lines
bench-rest: BENCH = rest-call -rounds 5 -duration 4s ## compare a call to a REST API with a call to an MCP server; prints JSON lines
bench-guardrails: BENCH = guardrails -before '$(BEFORE)' -rounds 5 -duration 4s ## measure the cost of guardrails and the delay after an approval; prints JSON lines; BEFORE=a binary without guardrails
bench-tasks: BENCH = tasks -before '$(BEFORE)' -rounds 5 -duration 3s ## measure elicitation across protocol eras, detached calls and tasks; prints JSON lines; BEFORE=a binary without tasks
bench-width: BENCH = width $(ARGS) ## measure the CPU time of every feature at a usual size and at ten times that size; prints a Markdown table; ARGS='-rows audit -profile DIR'
bench-rolling: BENCH = rolling $(ARGS) ## restart three nodes with 3,000 stdio processes in turn; fails if a call fails; prints a Markdown table; ARGS='-processes 300'
bench-homes: BENCH = homes $(ARGS) ## measure the backup, the move and the restore of homes of 1 MB and 1 GB, and of 1,000 homes; prints a Markdown table; ARGS='-setting 1mb,many -homes 50'
bench-apply: BENCH = config-apply $(ARGS) ## measure diff and apply of 1,000 upstreams and 5,000 grants, and the delay of other writes; prints JSON lines; ARGS='-profile DIR'

BENCHES := $(shell sed -n 's/^\([a-z0-9-]*\): BENCH = .*/\1/p' test/make/bench.mk)

.PHONY: $(BENCHES)
$(BENCHES): %:
	cd test/bench && $(BENCH_FIRST) $(GO) build -o ../../bin/bench .
	$(BENCH_ENV) bin/bench $(BENCH)

# An empty value skips the case with the Python SDK's server.
BENCH_PYTHON := $(abspath bin/python/bin/python)

$(filter-out bench-search,$(BENCHES)): build
bench-front bench-production: $(if $(BENCH_PYTHON),bin/python/installed)
bench-cache: redis-server
bench-availability: haproxy redis-server bin/mcpraft-$(RELEASE)
bench-state: bin/mcpraft-$(RELEASE)
bench-search: BENCH_ENV = MCPRAFT_SEARCH_DATA=$(abspath $(DATA))
soak: BENCH_FIRST = $(GO) test . &&

bin/mcpraft-$(RELEASE):
	@git cat-file -e '$(RELEASE)^{commit}' || { echo "cannot build release $(RELEASE): it is not in this clone; run: git fetch --unshallow"; exit 1; }
	source=$$(mktemp -d) && trap 'rm -rf "$$source"' EXIT && git archive $(RELEASE) | tar -x -C "$$source" && \
	  CGO_ENABLED=0 $(GO) build -C "$$source" $(COMPILE) -o $(abspath $@) ./cmd/mcpraft

# These benchmarks run with go test.

.PHONY: bench-console
bench-console: browser test-binary ## measure the console's lists with 500 servers and 10,000 tools; needs npm
	CONSOLE_SCRIPT=scale.mjs $(RUN_SCRIPT)

.PHONY: bench-openapi
bench-openapi: test/openapi/node_modules/.complete ## measure the time and memory for converting GitHub's description
	$(GO) test -run '^$$' -bench GitHub -benchtime 1x ./test/openapi

.PHONY: bench-usage
bench-usage: ## measure the counting of calls, and usage reports and storage with 10,000 users
	$(GO) test -run '^$$' -bench . ./server/observability/usage
