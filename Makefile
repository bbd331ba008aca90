# mcpraft: `make help` lists the everyday targets, and `make help-all` the rest. `make check` is
# what CI runs on Linux. CONTRIBUTING.md lists the prerequisites.
#
# This file has the everyday targets and the stages of make check. The rest is in test/make. Tools
# are built at the versions pinned in test/tools.

GO      ?= go
BIN     := bin/mcpraft
LDFLAGS := -s -w

# The commit of the latest release.
RELEASE := 56bdf714

# make check runs two lanes of stages in parallel. Tests have deadlines, so they run one stage at a
# time. Static checks have none, so they run at the lowest priority and use the remaining processor time.
FOREGROUND := test policy sim-short openapi test-bench crash race e2e conformance console services chart jepsen-smoke
BACKGROUND := format vet staticcheck apidiff actionlint
# These stages read the tests and test data of directories that they do not run.
WHOLE_TREE := test format vet staticcheck apidiff actionlint

# Directories whose tests have another stage, or run on demand.
NOT_UNIT := /test/(administration|dist|e2e|openapi|policy|proof|s3)(/|$$)|/test/sim$$
UNIT      = $(call packages,./...,$(NOT_UNIT))
# Packages that start goroutines.
RACE      = ./internal/... ./raftnode/... ./server/... ./snapshot/... ./test/model/... ./test/transcripts

.DEFAULT_GOAL := help
include test/make/check.mk test/make/install.mk test/make/tasks.mk test/make/proofs.mk test/make/bench.mk

##@ Every day

.PHONY: build
build: ## build mcpraft and its PKCS#11 helper into bin/
	CGO_ENABLED=0 $(GO) build -trimpath -ldflags '$(LDFLAGS)' -o $(BIN) ./cmd/mcpraft
	CGO_ENABLED=0 $(GO) build -trimpath -ldflags '$(LDFLAGS)' -o $(BIN)-pkcs11 ./cmd/mcpraft-pkcs11

.PHONY: run
run: build ## build, start a three-node cluster on loopback and print the next steps
	$(BIN) dev --nodes 3

.PHONY: quick
quick: ## test the router, the dispatcher and the transcripts, or the packages in PKG
	$(GO) test -run '^Test' $(or $(PKG),./server/router ./server/door ./test/transcripts)

# Two processors run three packages at once, because the slowest packages wait for their nodes.
.PHONY: test
test: $(CI_PROGRAMS) ## run unit and property tests, and clusters in virtual time; needs only Go
	@$(GO) test -timeout 20m $(if $(filter 2,$(shell nproc 2>/dev/null)),-p 3) $(UNIT)

.PHONY: check
check: check-runner ## run every stage of CI that has not passed with the same inputs; ALL=1 runs all stages
	@$(RUN_STAGES)

# The packages whose tests accept -rewrite. The names in test/e2e change only with a release.
GOLDEN = $(filter-out ./test/e2e/% ./test/proof/% ./test/chart/,$(sort $(dir $(addprefix ./,$(shell git grep -lE --untracked 'flag.Bool."rewrite"|/datadriven"' -- '*_test.go')))))

.PHONY: golden
golden: ## rewrite golden files and the generated references, or only those in PKG; read the diff before you commit it
	$(GO) test $(or $(PKG),$(GOLDEN)) -rewrite
	cd test/chart && $(GO) test -run Copies -rewrite

.PHONY: help help-all
help: ## list the everyday targets
	@$(call describe,Every day)
help-all: ## list all targets: also the stages, other tasks, checks on demand and benchmarks
	@$(call describe,)

##@ Stages of make check
# A stage runs whole directories, and installs its own prerequisites.

.PHONY: policy
policy: ## check random calls and random administration against their models, for about a minute
	$(GO) test -count=1 ./test/policy ./test/administration

.PHONY: e2e
e2e: softhsm2 test-binary ## run end-to-end tests that start and kill real processes on loopback; needs the Git history
	$(PROCESS_TEST) -timeout 25m ./test/e2e

.PHONY: conformance
conformance: peers test-binary ## run the official MCP conformance suite, clients and servers through three nodes, with and without node failures; needs npm
	$(PROCESS_TEST) -timeout 20m ./test/e2e/peers

.PHONY: console
console: browser test-binary ## check the console's types and third-party modules, and test its pages in Chromium while nodes fail; needs npm
	node test/console/check.mjs
	node --test test/console/lib.test.mjs
	$(PROCESS_TEST) -timeout 15m ./test/e2e/browser

.PHONY: services redis observe s3
services: redis-server prometheus versitygw test-binary ## test the cache, the dashboard, alerts and recovery with a real Redis, Prometheus and S3 server
	promtool test rules docs/samples/alerts_test.yaml docs/samples/alerts_days_test.yaml
	cd test/observe/schema && $(GO) test -count=1 .
	$(PROCESS_TEST) -timeout 25m ./test/s3 ./test/e2e/services
redis observe s3: services

.PHONY: chart
chart: $(call on_linux,iproute2) ## render the Helm chart; as root, also run its pods in network namespaces
	cd test/chart && $(GO) test -count=1 -timeout 20m ./...

.PHONY: crash
crash: ## use failpoints to crash at every step of save, archive, prune, restore and install
	$(GO) test -tags failpoint ./internal/failpoint ./snapshot/... ./server/archive ./raftnode

# With several threads, two timers of one synctest bubble can run at once and crash the race detector
# (https://go.dev/issue/78156). One thread finds races too, because the detector looks for missing
# synchronization and not for simultaneous accesses.
.PHONY: race
race: $(CI_PROGRAMS) ## test the concurrent packages with the race detector; needs a C compiler
	$(GO) test -race -cpu 1 -timeout 30m $(RACE)

.PHONY: jepsen-smoke
jepsen-smoke: ## inject a few faults once each and verify that each took effect; root enables more faults
	rm -rf bin/jepsen-smoke
	$(JEPSEN) selftest --hold 3s --quiet 2s --out bin/jepsen-smoke $(if $(JEPSEN_ROOT),--archive $(JEPSEN_ROOT),--network proxies) \
	  --faults kill-leader,isolate-leader-one-way,split,pause,upstream-garbage,transfer,disk-full,power-loss-all,clock-jump

.PHONY: format
format: ## check that gofumpt and go fix would change nothing
	@unformatted=$$($(GO) tool -modfile=test/tools/tools.mod gofumpt -l .); \
	  test -z "$$unformatted" || { echo "not gofumpt-formatted:"; echo "$$unformatted"; exit 1; }
	@fixes=$$($(GO) fix -diff ./...) && test -z "$$fixes" || { echo "$$fixes"; exit 1; }

.PHONY: vet
vet: ## run go vet, with and without failpoints, and on the macOS build
	$(GO) vet ./...
	$(GO) vet -tags failpoint ./internal/failpoint ./snapshot/... ./server/archive ./raftnode
	cd test/bench && $(GO) vet .
	GO=$(GO) test/macos/vet.sh

.PHONY: staticcheck
staticcheck: ## run staticcheck on all packages
	$(GO) tool -modfile=test/tools/tools.mod staticcheck ./...

.PHONY: apidiff
apidiff: ## check that the exported Go API is compatible with the latest release; needs the Git history
	GO=$(GO) test/apidiff.sh $(RELEASE)

.PHONY: actionlint
actionlint: ## check the GitHub workflows
	$(GO) run github.com/rhysd/actionlint/cmd/actionlint@v1.7.12

.PHONY: sim-short
sim-short: ## run the shorter simulation that CI uses
	SIM_SEEDS=$(or $(SEEDS),200) $(GO) test -count=1 -timeout 20m ./test/sim

.PHONY: openapi
openapi: test/openapi/node_modules/.package-lock.json ## convert public example descriptions and check their tools; needs npm
	$(GO) test -count=1 ./test/openapi

.PHONY: test-bench
test-bench: ## run the unit tests of the benchmark harness
	cd test/bench && $(GO) test .
