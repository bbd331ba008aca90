# mcpraft: `make help` lists every target. `make check` is exactly what CI runs.
#
# Targets need only Go unless their help says otherwise. check also needs npm, for the official
# clients and the conformance suite, and Prometheus, Redis and Chromium, which it installs with apt.
# Tools are built at the versions pinned in test/tools.

GO      ?= go
BIN     := bin/mcpraft
LDFLAGS := -s -w

# The commit of the latest release.
RELEASE := 1514de36

# Packages whose tests start processes or take measurements have separate targets.
SLOW    := /test/dist|/test/e2e|/test/policy|/test/s3$$|/test/sim$$
UNIT    := $$($(GO) list ./... | grep -Ev '$(SLOW)')
# Packages that start goroutines.
RACE    := ./internal/... ./raftnode/... ./server/... ./snapshot/... ./test/model/... ./test/transcripts

# make check runs two lists at once. The tests of the first start servers and spend much of their
# time waiting. The steps of the second only compute, so they run at the lowest priority and use the
# processor time that the tests leave.
FOREGROUND := test policy e2e redis observe conformance console s3 race jepsen-smoke
BACKGROUND := test-tools format vet staticcheck apidiff actionlint crash sim-short openapi

# All checks build as a release does, so that they share one set of compiled packages. Only the race
# detector needs cgo. The vet target replaces the checks of go test. Less frequent garbage collection
# saves a quarter of the compiler's time.
CHECKS := check fips golden quick policy-proof $(FOREGROUND) $(BACKGROUND)
$(CHECKS): export CGO_ENABLED := 0
$(CHECKS): export GOFLAGS := $(shell $(GO) env GOFLAGS) -trimpath -vet=off -ldflags=-w
$(CHECKS): export GOGC := 400
race: export CGO_ENABLED := 1

# make help lists each documented target in the first of these groups that has it.
TARGETS    = $(shell sed -n 's/^\([a-z0-9-]*\):.*\#\# .*/\1/p' Makefile)
EVERYDAY  := build run quick test check
UTILITIES := golden demo build-fips dist console-screenshots tools peers clean help
STAGES    := $(filter-out test-tools,$(FOREGROUND) $(BACKGROUND))
BENCHES    = $(filter bench-% outage,$(TARGETS))
describe   = printf '\n%s:\n' '$(1)'; for t in $(2); do awk -F':.*\#\# ' -v t=$$t '$$1 == t {printf "  %-20s %s\n", t, $$2}' Makefile; done

.DEFAULT_GOAL := help
.PHONY: help
help: ## print this list
	@$(call describe,Every day,$(EVERYDAY))
	@$(call describe,Other tasks,$(UTILITIES))
	@$(call describe,Stages of make check,$(filter-out $(EVERYDAY),$(STAGES)))
	@$(call describe,Checks on demand,$(filter-out $(EVERYDAY) $(UTILITIES) $(STAGES) $(BENCHES),$(TARGETS)))
	@$(call describe,Benchmarks,$(BENCHES))

.PHONY: build
build: ## build mcpraft and its PKCS#11 helper into bin/
	CGO_ENABLED=0 $(GO) build -trimpath -ldflags '$(LDFLAGS)' -o $(BIN) ./cmd/mcpraft
	CGO_ENABLED=0 $(GO) build -trimpath -ldflags '$(LDFLAGS)' -o $(BIN)-pkcs11 ./cmd/mcpraft-pkcs11

.PHONY: build-fips
build-fips: ## build bin/mcpraft-fips with the Go Cryptographic Module v1.0.0, with FIPS 140 mode on by default
	GOFIPS140=v1.0.0 CGO_ENABLED=0 $(GO) build -trimpath -ldflags '$(LDFLAGS)' -o $(BIN)-fips ./cmd/mcpraft

.PHONY: dist
dist: ## build a release of TAG=HEAD in dist/: archives, deb, rpm, apk, images, chart, SBOMs, checksums; PLATFORMS='linux/amd64 …' RUNTIMES='amd64 …'|none
	$(GO) run ./packaging/release -ref $(or $(TAG),HEAD) $(if $(PLATFORMS),-platforms '$(PLATFORMS)') $(if $(RUNTIMES),-runtimes '$(RUNTIMES)')

.PHONY: dist-check
dist-check: dist-tools peers ## test the release artifacts of HEAD: go install, packages under systemd, upgrades under load, images, chart; needs root, apt and micromamba
	DIST_CHECK=1 $(GO) test -count=1 -timeout 1h ./test/dist
	cd test/chart && $(GO) vet ./... && $(GO) test -count=1 -timeout 20m ./...

.PHONY: dist-tools
dist-tools: DIST_TOOLS := curl iproute2 lintian mmdebstrap openssh-client openssl procps rpm rpmlint shellcheck skopeo systemd-container umoci
dist-tools:
	@test "$$(id -u)" = 0 && command -v apt-get >/dev/null || { echo "make dist-check needs root and apt: it boots Debian in containers"; exit 1; }
	@dpkg -s $(DIST_TOOLS) >/dev/null 2>&1 || { apt-get update && apt-get install -y --no-install-recommends $(DIST_TOOLS); }

.PHONY: run
run: build ## build, start a three-node cluster on loopback and print the next steps
	$(BIN) dev --nodes 3

.PHONY: demo
demo: build ## send calls for a minute while three nodes are killed and restarted, and report any losses
	$(BIN) demo

.PHONY: quick
quick: ## test the router, the dispatcher and the transcripts, or the packages in PKG
	$(GO) test -run '^Test' $(or $(PKG),./server/router ./server/door ./test/transcripts)

# Two processors run three packages at once, because the slowest packages wait for their nodes.
.PHONY: test
test: ## run unit and property tests; needs only Go
	$(GO) test $(if $(filter 2,$(shell nproc 2>/dev/null)),-p 3) $(UNIT)

.PHONY: policy
policy: ## check random rules, calls and failures on three nodes against a model of policy, for about a minute
	$(GO) test -count=1 ./test/policy

.PHONY: policy-proof
policy-proof: ## run the policy model for HISTORIES=20000 histories
	POLICY_HISTORIES=$(or $(HISTORIES),20000) $(GO) test -v -count=1 -timeout 4h ./test/policy

.PHONY: crash
crash: ## use failpoints to crash at every step of save, archive, prune, restore and install
	$(GO) test -tags failpoint -run 'Crash|Die|Dies|Failpoint' ./snapshot/... ./server/archive ./raftnode
	$(GO) test -tags failpoint ./internal/failpoint

.PHONY: check check-build check-install check-foreground check-background check-stages
check: ## run everything that CI runs
	$(MAKE) -j2 check-build check-install
	$(MAKE) -j2 check-foreground check-background
check-build:
	$(GO) build ./...
check-install:
	$(MAKE) -j1 softhsm2 redis-server prometheus chromium test/peers/node_modules/.package-lock.json test/console/node_modules/.package-lock.json
check-foreground:
	$(MAKE) -j1 $(FOREGROUND)
check-background:
	nice -n 19 $(MAKE) -j1 $(BACKGROUND)
check-stages:
	@echo $(STAGES)

# Compile what the last tests of make check need, before they need it.
.PHONY: test-tools
test-tools:
	$(GO) tool -modfile=test/tools/s3.mod -n versitygw >/dev/null
	CGO_ENABLED=1 $(GO) build -race ./server/...

.PHONY: format
format: ## check that gofumpt and go fix would change nothing
	@unformatted=$$($(GO) tool -modfile=test/tools/tools.mod gofumpt -l .); \
	  test -z "$$unformatted" || { echo "not gofumpt-formatted:"; echo "$$unformatted"; exit 1; }
	@fixes=$$($(GO) fix -diff ./...) && test -z "$$fixes" || { echo "$$fixes"; exit 1; }

.PHONY: vet
vet: ## run go vet, with and without failpoints
	$(GO) vet ./...
	$(GO) vet -tags failpoint ./internal/failpoint ./snapshot/... ./server/archive ./raftnode
	cd test/bench && $(GO) vet .

.PHONY: staticcheck
staticcheck: ## run staticcheck on all packages
	$(GO) tool -modfile=test/tools/tools.mod staticcheck ./...

.PHONY: apidiff
apidiff: ## check that the exported Go API is compatible with the latest release; needs the Git history
	GO=$(GO) test/apidiff.sh $(RELEASE)

.PHONY: actionlint
actionlint: ## check the GitHub workflows
	$(GO) run github.com/rhysd/actionlint/cmd/actionlint@v1.7.12

.PHONY: lint
lint: ## run golangci-lint; the first build takes eleven minutes
	$(GO) tool -modfile=test/tools/lint.mod golangci-lint run ./...

.PHONY: race
race: ## test the concurrent packages with the race detector
	$(GO) test -race -timeout 30m $(RACE)

.PHONY: sim
sim: ## simulate clusters in virtual time for SEEDS=2000 rounds, one process each
	SIM_SEEDS=$(or $(SEEDS),2000) $(GO) test -count=1 -timeout 2h ./test/sim

.PHONY: sim-short
sim-short: ## run the shorter simulation that CI uses
	SIM_SEEDS=$(or $(SEEDS),200) $(GO) test -count=1 -timeout 20m ./test/sim

.PHONY: power-loss
power-loss: ## simulate more than 500 cluster-wide power losses that drop unsynced writes; SEEDS=80
	SIM_ATTACKS=crash-all,transfer SIM_SEEDS=$(or $(SEEDS),80) $(GO) test -v -count=1 -timeout 2h -run '^TestSeed$$' ./test/sim

# Tests of test/e2e that need what `make peers` installs.
WITH_PEERS := Conformance|Clients|SDKClient|Official|Readme
E2E        := -count=1 -timeout 25m -skip '$(WITH_PEERS)|FromS3|Prometheus|Browser|Redis' ./test/e2e

.PHONY: e2e
e2e: softhsm2 ## run end-to-end tests that start and kill real processes on loopback
	$(GO) test $(E2E)

.PHONY: redis
redis: redis-server ## test the response cache with a real Redis that is killed, stopped, full, read-only, emptied and tampered with
	$(GO) test -count=1 -timeout 10m -run Redis ./test/e2e

.PHONY: cache-proof
cache-proof: ## check random rules, calls and changes on three nodes against a model of cache isolation; STEPS=1000000
	CACHE_STEPS=$(or $(STEPS),1000000) $(GO) test -count=1 -timeout 1h -run TestNobodyGets ./server/cache

.PHONY: keys
keys: softhsm2 bin/vault/bin/vault ## test encryption with SoftHSM2 and Vault; as root, also search raw disk images for plaintext; needs micromamba
	VAULT_PROGRAM=$(abspath bin/vault/bin/vault) DISK_IMAGES=$(if $(filter 0,$(shell id -u)),1) $(GO) test -count=1 -timeout 15m -run 'Encrypt|Kit|RootKey|FIPS' ./test/e2e

bin/vault/bin/vault:
	@command -v micromamba >/dev/null || { echo "make keys needs micromamba, to install Vault"; exit 1; }
	micromamba create -y -q -p $(abspath bin/vault) -c conda-forge vault

# Use the same module as build-fips. Later modules gather entropy from the clock, which yields none
# in the virtual time of tests.
FIPS_TEST := GOFIPS140=v1.0.0 $(GO) test -exec 'env GODEBUG=fips140=only'

.PHONY: fips
fips: softhsm2 ## run the tests of make test and make e2e with the module of build-fips and GODEBUG=fips140=only
	$(FIPS_TEST) $(UNIT)
	$(FIPS_TEST) $(E2E)

.PHONY: backends
backends: ## run 256 official clients per session backend while each node is killed and restarted
	BACKEND_CLIENTS=256 $(GO) test -v -count=1 -timeout 15m -run BackendsKeepTheirPromises ./test/e2e

.PHONY: observe
observe: prometheus ## test the dashboard and alerts with a real Prometheus and three nodes, one of which is killed
	promtool test rules docs/samples/alerts_test.yaml docs/samples/alerts_days_test.yaml
	cd test/observe/schema && $(GO) test -count=1 .
	$(GO) test -count=1 -timeout 15m -run Prometheus ./test/e2e

.PHONY: console
console: test/console/node_modules/.package-lock.json chromium ## check the console's types and third-party modules, and test its pages in a browser while nodes fail; needs npm
	node test/console/check.mjs
	node --test test/console/lib.test.mjs
	$(GO) test -count=1 -timeout 15m -run Browser ./test/e2e

RUN_SCRIPT := $(GO) test -v -count=1 -timeout 20m -run ConsoleScript ./test/e2e

.PHONY: console-states
console-states: test/console/node_modules/.package-lock.json chromium ## check every console page in every state, and save screenshots in bin/pictures; needs npm
	CONSOLE_SCRIPT=states.mjs CONSOLE_PICTURES=$(abspath bin/pictures) $(RUN_SCRIPT)

.PHONY: console-screenshots
console-screenshots: test/console/node_modules/.package-lock.json chromium ## retake the screenshots in docs/images after five minutes of traffic; needs npm and the Inter font
	CONSOLE_SCRIPT=screenshots.mjs CONSOLE_SCREENSHOTS=$(abspath docs/images) $(RUN_SCRIPT)

.PHONY: bench-console
bench-console: test/console/node_modules/.package-lock.json chromium ## measure the console's lists with 500 servers and 10,000 tools; needs npm
	CONSOLE_SCRIPT=scale.mjs $(RUN_SCRIPT)

test/console/node_modules/.package-lock.json: test/console/package-lock.json
	@command -v npm >/dev/null || { echo "make console needs npm: install Node.js 20 or newer"; exit 1; }
	npm --prefix test/console ci --no-audit --no-fund --loglevel=error
	@touch $@

.PHONY: peers
peers: test/peers/node_modules/.package-lock.json test/peers/bin/everything-server ## install the official clients, servers and conformance suite for the tests; needs npm

test/peers/node_modules/.package-lock.json: test/peers/package-lock.json
	@command -v npm >/dev/null || { echo "make peers needs npm: install Node.js 20 or newer"; exit 1; }
	npm --prefix test/peers ci --no-audit --no-fund --loglevel=error
	@touch $@

test/peers/bin/everything-server: test/tools/peers.mod test/tools/peers.sum
	$(GO) build -modfile=test/tools/peers.mod -o $@ github.com/modelcontextprotocol/go-sdk/conformance/everything-server
	@touch $@

.PHONY: conformance
conformance: peers ## run the official MCP conformance suite, clients and servers through three nodes, with and without node failures; needs npm
	$(GO) test -count=1 -timeout 20m -run '$(WITH_PEERS)' ./test/e2e

.PHONY: protocol-proof
protocol-proof: peers ## run 1,000 tasks while a node is killed every 10 s, and check the fake MCP server against the conformance suite; needs npm
	PROTOCOL_PROOF=1 $(GO) test -v -count=1 -timeout 20m -run 'AThousandTasks|OfTheFakeServer' ./test/e2e

# docs/reference/compatibility.md lists these versions, and explains PYTHON_SDK2 and PYTHON_LANGCHAIN.
PYTHON_PACKAGES := python=3.12 mcp=1.28.1 fastmcp=3.1.0 openai-agents=0.10.5

.PHONY: python-clients
python-clients: bin/python/installed ## run Python clients and servers through three nodes, with and without node failures; needs micromamba
	PYTHON_SDK1=$(abspath bin/python/bin/python) $(GO) test -v -count=1 -timeout 30m -run '^TestPython' ./test/e2e

.PHONY: sign-in
sign-in: peers chromium bin/python/installed test/console/node_modules/.package-lock.json test/signin/node_modules/.package-lock.json ## test logins and sign-ins with third-party providers and clients; TIME=5m per phase of load; needs npm and micromamba
	SIGN_IN=1 SIGN_IN_TIME=$(or $(TIME),5m) HYDRA=$(HYDRA) ZITADEL=$$($(GO) tool -modfile=test/tools/zitadel.mod -n server) \
	  PYTHON_SDK1=$(abspath bin/python/bin/python) SIGN_IN_PICTURES=$(abspath bin/pictures) \
	  $(GO) test -v -count=1 -timeout 1h -run 'Logins|PersonalKeys|InHouse|AsAnOAuthClient|SignIn' ./test/e2e

.PHONY: portal-proof
portal-proof: chromium bin/vscode/installed test/console/node_modules/.package-lock.json test/signin/node_modules/.package-lock.json ## test the portal with Chromium, and the Registry API with VS Code; needs npm and micromamba
	SIGN_IN=1 VSCODE=$(abspath bin/vscode) SIGN_IN_PICTURES=$(abspath bin/pictures) $(GO) test -v -count=1 -run ThePortal ./test/e2e

VSCODE_DIR = bin/vscode/lib/node_modules/code-server/lib/vscode
VSCODE_INSTALL = PATH="$(abspath bin/vscode/bin):$$PATH" npm install --omit=dev --ignore-scripts --no-audit --no-fund --loglevel=error

# The removed extensions would contact online services.
bin/vscode/installed:
	@command -v micromamba >/dev/null || { echo "make portal-proof needs micromamba to install Node.js 24 from conda-forge"; exit 1; }
	micromamba create -q -y -p $(abspath bin/vscode) -c conda-forge nodejs=24
	$(VSCODE_INSTALL) --global --prefix $(abspath bin/vscode) code-server@4.139.1
	$(VSCODE_INSTALL) --prefix $(VSCODE_DIR)
	rm -rf $(addprefix $(VSCODE_DIR)/extensions/,copilot github* microsoft-authentication)
	@touch $@

test/signin/node_modules/.package-lock.json: test/signin/package-lock.json
	@command -v npm >/dev/null || { echo "make sign-in needs npm: install Node.js 20 or newer"; exit 1; }
	npm --prefix test/signin ci --no-audit --no-fund --loglevel=error
	@touch $@

.PHONY: openapi
openapi: test/openapi/node_modules/.package-lock.json ## convert public example descriptions and check their tools; needs npm
	$(GO) test -count=1 ./test/openapi

test/openapi/node_modules/.package-lock.json: test/openapi/package-lock.json
	npm --prefix test/openapi ci --omit=dev --ignore-scripts --loglevel=error
	@touch $@

test/openapi/node_modules/.complete: test/openapi/package-lock.json
	npm --prefix test/openapi ci --include=dev --ignore-scripts --loglevel=error
	@touch $@

bin/gitea/bin/gitea:
	micromamba create -y -q -p $(abspath bin/gitea) -c conda-forge gitea=1.25.5

.PHONY: openapi-proof
openapi-proof: peers test/openapi/node_modules/.complete bin/gitea/bin/gitea ## convert 2,639 public descriptions, and call Prism and Gitea as tools; needs npm and micromamba
	OPENAPI_PROOF=1 GITEA=$(abspath bin/gitea/bin/gitea) $(GO) test -count=1 -timeout 1h -run '^Test(Corpus|OpenAPI)' ./test/openapi ./test/e2e

.PHONY: bench-openapi
bench-openapi: test/openapi/node_modules/.complete ## measure the time and memory for converting GitHub's description
	$(GO) test -run '^$$' -bench GitHub -benchtime 1x ./test/openapi

CERBOS_PACKAGE = cerbos-$(shell node -p 'process.platform + "-" + process.arch')

.PHONY: cerbos
cerbos: ## run the AuthZEN examples of the docs against Cerbos; needs npm
	npm install --prefix bin/cerbos --ignore-scripts --no-audit --no-fund --loglevel=error @cerbos/$(CERBOS_PACKAGE)@0.55.0
	CERBOS=$(abspath bin/cerbos/node_modules/@cerbos/$(CERBOS_PACKAGE)/$(CERBOS_PACKAGE)) $(GO) test -v -count=1 -run Cerbos ./server/internal/guardrail

REGISTRY_MODULE := github.com/modelcontextprotocol/registry/cmd/registry@v1.8.21
REAL_ENTRIES    := github.com/stacklok/toolhive-catalog@v0.20260824.0

.PHONY: registry-proof
registry-proof: ## test against the official registry server and 110 real entries; needs npm, Landlock and PostgreSQL, which it installs with apt
	test -x "$$(pg_config --bindir)/initdb" || { apt-get update -qq && apt-get install -y -qq postgresql libpq-dev; }
	GOBIN=$(abspath bin) $(GO) install $(REGISTRY_MODULE)
	$(GO) mod download $(REAL_ENTRIES)
	REGISTRY_SERVER=$(abspath bin/registry) POSTGRES_BIN=$$(pg_config --bindir) \
		REGISTRY_CATALOG=$$($(GO) env GOMODCACHE)/$(REAL_ENTRIES)/pkg/catalog/toolhive/data/registry-upstream.json \
		$(GO) test -v -count=1 -timeout 20m -run RegistryProof ./test/e2e

.PHONY: sandbox-servers
sandbox-servers: bin/python/installed chromium ## install published stdio servers into empty caches and compare them across sandbox levels; needs npm and micromamba
	SANDBOX_PYTHON=$(abspath bin/python/bin/python) $(GO) test -v -count=1 -timeout 30m -run PublishedServers ./test/e2e

bin/python/installed: Makefile
	@command -v micromamba >/dev/null || { echo "make python-clients needs micromamba to install Python packages from conda-forge"; exit 1; }
	rm -rf bin/python
	micromamba create -y -q -p $(abspath bin/python) -c conda-forge $(PYTHON_PACKAGES)
	@touch $@

# As root, the tests use packet-level network faults and disks that can fill up or lose unsynced
# writes. Other users get proxies.
JEPSEN := $(GO) run ./jepsen/cmd/jepsen
JEPSEN_ROOT := $(if $(filter 0,$(shell id -u)),--disk 268435456 --fuse --shift-clocks --failpoints)

.PHONY: jepsen
jepsen: ## inject faults into real processes for TIME=10m and write to jepsen/results; root and strace enable more faults
	$(JEPSEN) run --time $(or $(TIME),10m) --pairs --archive $(JEPSEN_ROOT)

.PHONY: jepsen-night
jepsen-night: ## run all faults, then leader kills, on three and five nodes for TIME=4h each; summarize all results so far
	-$(MAKE) jepsen TIME=$(or $(TIME),4h)
	-$(JEPSEN) run --time $(or $(TIME),4h) --pairs --archive --nodes 5 $(JEPSEN_ROOT)
	-$(JEPSEN) run --time $(or $(TIME),4h) --faults kill-leader --hold 2s --quiet 4s
	-$(JEPSEN) run --time $(or $(TIME),4h) --faults kill-leader --hold 2s --quiet 4s --nodes 5
	$(JEPSEN) bars $$(dirname jepsen/results/*/report.json)

.PHONY: jepsen-smoke
jepsen-smoke: ## inject a few faults once each and verify that each took effect; root enables more faults
	rm -rf bin/jepsen-smoke
	$(JEPSEN) selftest --hold 3s --quiet 2s --out bin/jepsen-smoke $(if $(JEPSEN_ROOT),--archive $(JEPSEN_ROOT),--network proxies) \
	  --faults kill-leader,isolate-leader-one-way,split,pause,upstream-garbage,transfer,disk-full,power-loss-all,clock-jump

.PHONY: s3
s3: ## test object storage and disaster recovery against a real S3 server, built from test/tools/s3.mod on first use
	$(GO) tool -modfile=test/tools/s3.mod -n versitygw >/dev/null
	$(GO) test -count=1 -timeout 15m ./test/s3
	$(GO) test -count=1 -timeout 15m -run FromS3 ./test/e2e

.PHONY: disaster
disaster: ## run TIME=5m of load with a destination outage and a leader kill, lose all data directories, and restore from a directory and from S3
	LOAD_TIME=$(or $(TIME),5m) $(GO) test -v -count=1 -timeout 2h -run 'TestALostClusterComesBack' ./test/e2e

.PHONY: pitr-proof
pitr-proof: ## restore random histories to a thousand random points and compare each with the state at that point
	PITR_POINTS=$(or $(POINTS),1000) $(GO) test -count=1 -timeout 1h -run TestAnyPointIsRestoredAsItWas ./snapshot/recovery

.PHONY: fuzz
fuzz: ## run every fuzz target for FUZZTIME=60s each
	test/fuzz.sh $(or $(FUZZTIME),60s)

.PHONY: bench-core
bench-core: build ## benchmark the replicated core against etcd 3.7.3; prints JSON lines
	cd test/bench && $(GO) build -o ../../bin/bench .
	bin/bench core

.PHONY: outage
outage: build ## measure the outage after kill -9 and SIGSTOP of the leader, against etcd 3.7.3 in the same harness; KILLS=20 each
	cd test/bench && $(GO) build -o ../../bin/bench .
	bin/bench outage -kills $(or $(KILLS),20)

.PHONY: soak
soak: build ## run a mixed load on three nodes for TIME=30m; fails unless memory, goroutines and file descriptors level off; ARGS='-profile DIR'
	cd test/bench && $(GO) test . && $(GO) build -o ../../bin/bench .
	bin/bench soak -duration $(or $(TIME),30m) $(ARGS)

.PHONY: bench-search
bench-search: ## benchmark tool search; DATA=directory with tools.jsonl and queries; prints JSON lines
	cd test/bench && $(GO) build -o ../../bin/bench .
	MCPRAFT_SEARCH_DATA=$(abspath $(DATA)) bin/bench search

# The case with the Python SDK's server is skipped without micromamba.
BENCH_PYTHON := $(if $(shell command -v micromamba),$(abspath bin/python/bin/python))

.PHONY: bench-front
bench-front: build $(if $(BENCH_PYTHON),bin/python/installed) ## benchmark the MCP listener against nginx, HAProxy and ToolHive vMCP; prints JSON lines; skips peers that are not installed
	cd test/bench && $(GO) build -o ../../bin/bench .
	bin/bench front -python '$(BENCH_PYTHON)'

.PHONY: bench-production
bench-production: build $(if $(BENCH_PYTHON),bin/python/installed) ## run the part of bench-front with TLS, SSE, large results and slow upstreams; ARGS='-cases all-py -profile DIR'
	cd test/bench && $(GO) build -o ../../bin/bench .
	bin/bench production -python '$(BENCH_PYTHON)' $(ARGS)

.PHONY: bench-memory
bench-memory: build ## measure resident memory with 5,000 users with different grants on 500 upstreams; prints JSON lines
	cd test/bench && $(GO) build -o ../../bin/bench .
	bin/bench memory-users

.PHONY: bench-pipes
bench-pipes: build ## measure messages per second over TCP, TLS and WebSocket, and fan-out to 100,000 subscriptions; prints JSON lines
	cd test/bench && $(GO) build -o ../../bin/bench .
	bin/bench pipes -duration 10s

.PHONY: bench-cache
bench-cache: build redis-server ## benchmark cache hits, misses, Redis failure and memory use; prints JSON lines; BEFORE=a binary without a cache
	cd test/bench && $(GO) build -o ../../bin/bench .
	bin/bench cache -before '$(BEFORE)'

.PHONY: bench-durability
bench-durability: build ## benchmark the log archive, snapshots and recovery against etcd; prints JSON lines; SESSIONS=1000000
	cd test/bench && $(GO) build -o ../../bin/bench .
	bin/bench durability -sessions $(or $(SESSIONS),1000000)

.PHONY: bench-atrest
bench-atrest: build ## measure the overhead of encryption at rest; prints JSON lines; SESSIONS=1000000
	cd test/bench && $(GO) build -o ../../bin/bench .
	bin/bench atrest -sessions $(or $(SESSIONS),1000000)

.PHONY: bench-sandbox
bench-sandbox: build ## measure the start time and call rate of a stdio server at each sandbox level; prints JSON lines
	cd test/bench && $(GO) build -o ../../bin/bench .
	bin/bench sandbox -rounds 9 -duration 1s

.PHONY: bench-logins
bench-logins: build ## measure calls and refreshes with users' own accounts and sign-ins, and a node with 200,000 connections; prints JSON lines
	cd test/bench && $(GO) build -o ../../bin/bench .
	bin/bench logins -rounds 5

.PHONY: bench-balance
bench-balance: build ## compare calls with and without balancing over replicas; prints JSON lines
	cd test/bench && $(GO) build -o ../../bin/bench .
	bin/bench balance -rounds 5 -duration 4s

.PHONY: bench-rest
bench-rest: build ## compare a call to a REST API with a call to an MCP server; prints JSON lines
	cd test/bench && $(GO) build -o ../../bin/bench .
	bin/bench rest-call -rounds 5 -duration 4s

.PHONY: bench-guardrails
bench-guardrails: build ## measure the cost of guardrails and the delay after an approval; prints JSON lines; BEFORE=a binary without guardrails
	cd test/bench && $(GO) build -o ../../bin/bench .
	bin/bench guardrails -before '$(BEFORE)' -rounds 5 -duration 4s

.PHONY: bench-usage
bench-usage: ## measure the counting of calls, and usage reports and storage with 10,000 users
	$(GO) test -run '^$$' -bench . ./server/internal/usage

.PHONY: bench-tasks
bench-tasks: build ## measure elicitation across protocol eras, detached calls and tasks; prints JSON lines; BEFORE=a binary without tasks
	cd test/bench && $(GO) build -o ../../bin/bench .
	bin/bench tasks -before '$(BEFORE)' -rounds 5 -duration 3s

.PHONY: bench-apply
bench-apply: build ## measure diff and apply of 1,000 upstreams and 5,000 grants, and the delay of other writes; prints JSON lines; ARGS='-profile DIR'
	cd test/bench && $(GO) build -o ../../bin/bench .
	bin/bench config-apply $(ARGS)

# The packages whose tests accept -rewrite. The names in test/e2e change only with a release.
GOLDEN = $(filter-out ./test/e2e/ ./test/chart/,$(sort $(dir $(addprefix ./,$(shell git grep -lE --untracked 'flag.Bool."rewrite"|/datadriven"' -- '*_test.go')))))

.PHONY: golden
golden: ## rewrite golden files and the generated references, or only those in PKG; read the diff before you commit it
	$(GO) test $(or $(PKG),$(GOLDEN)) -rewrite
	cd test/chart && $(GO) test -run Copies -rewrite

.PHONY: tools
tools: strace prometheus redis-server chromium softhsm2 ## install system packages for the tests: strace (jepsen disk faults), Prometheus (observe), Redis (redis), Chromium (console), SoftHSM2 (e2e); needs apt and root

# Debian starts Prometheus and Redis as services, which the tests do not need, so disable them.
.PHONY: strace prometheus redis-server chromium softhsm2
strace prometheus redis-server chromium softhsm2:
	@command -v $(@:softhsm2=softhsm2-util) >/dev/null && exit 0; test "$$(id -u)" = 0 && command -v apt-get >/dev/null || { echo "$@ is not installed: install it, or run make tools as root on a system with apt"; exit 1; }; \
	  apt-get install -y --no-install-recommends $@ || { apt-get update && apt-get install -y --no-install-recommends $@; } || exit 1; \
	  case $@ in prometheus|redis-server) systemctl disable --now $@ 2>/dev/null || true;; esac

.PHONY: clean
clean: ## remove build output
	rm -rf bin
