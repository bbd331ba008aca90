# mcpraft: `make help` lists the everyday targets, and `make help-all` the rest. `make check` is
# what CI runs on Linux. CONTRIBUTING.md lists the prerequisites.
#
# This file has the everyday targets and the stages of make check. The rest is in test/make. Tools
# are built at the versions pinned in test/tools.

GO      ?= go
BIN     := bin/mcpraft
LDFLAGS := -s -w
# The linker discards debug information, so the compiler does not need to generate it.
COMPILE := -trimpath -gcflags=all=-dwarf=false

# The commit of the previous release, 0.8. The checks of compatibility build only this release.
# docs/releases/README.md lists all releases.
RELEASE := e9e9f9f0
# The linters check the code that is new since this commit. Unlike RELEASE, it does not advance.
LINT_BASE := e9e9f9f0

# make check starts with the cheap stages, and stops if one fails. It then runs two lanes in parallel.
# Tests have deadlines, so they run one stage at a time. Static checks have none, so they run at the
# lowest priority and use the remaining processor time.
FIRST      := format docs arch
FOREGROUND := test integration examples policy sim-short crash e2e conformance console allocations race
BACKGROUND := lint compile apidiff actionlint
# make check-all runs these lanes instead. A stage NAME-full includes NAME or NAME-short, and test-full
# also includes integration, examples and allocations.
ALL_FOREGROUND := test-full policy-full sim-full openapi test-bench crash race-full e2e-full conformance-full frameworks sdks \
  console-full services chart jepsen-smoke
ALL_BACKGROUND := $(BACKGROUND) vet staticcheck vet-macos
# These stages read the tests and test data of directories that they do not run.
WHOLE_TREE := $(FIRST) test integration examples test-full $(ALL_BACKGROUND)

# Directories whose tests have a stage of their own, or run on demand.
OWN_STAGE := /test/(administration|arch|dist|docs|e2e|frameworks|openapi|policy|proof|s3|sdks)(/|$$)|/test/sim$$
# The suites that start whole nodes, and the tools that test the product.
SUITES    := /mcpraft/(test|jepsen)(/|$$)|/mcpraft/server$$|/scripttest$$
# make test runs UNIT, and make integration runs the rest of GO_ONLY.
GO_ONLY     = $(call packages,./...,$(OWN_STAGE))
UNIT        = $(call packages,./...,$(SUITES))
INTEGRATION = $(filter-out $(UNIT),$(GO_ONLY))
# The packages on the path of a tool call, and all packages that start goroutines.
CALL_PATH  := ./server/upstreams/upstream/... ./server/calls/frontend/... ./server/calls/router ./server/calls/session ./server/calls/dispatch
CONCURRENT := ./test/transcripts ./raftnode/... ./server/... ./internal/... ./snapshot/... ./test/model/... ./test/kit/... \
  ./cmd/mcpraft/stdiobridge ./cmd/mcpraft/mcpclient ./cmd/mcpraft/demo ./cmd/mcpraft/internal/systemd
# The packages that have tests with the build tag failpoint.
FAILPOINTS := ./internal/failpoint ./snapshot ./snapshot/recovery ./server/operations/archive ./raftnode
FAILPOINTS += ./server/upstreams/homes ./server/operations/homearchive

.DEFAULT_GOAL := help
include test/make/check.mk test/make/install.mk test/make/tasks.mk test/make/proofs.mk test/make/bench.mk

##@ Every day

.PHONY: build
build: ## build mcpraft and its PKCS#11 helper into bin/
	CGO_ENABLED=0 $(GO) build $(COMPILE) -ldflags '$(LDFLAGS)' -o $(BIN) ./cmd/mcpraft
	CGO_ENABLED=0 $(GO) build $(COMPILE) -ldflags '$(LDFLAGS)' -o $(BIN)-pkcs11 ./cmd/mcpraft-pkcs11

.PHONY: run
run: build ## build, start a three-node cluster on loopback and print the next steps
	$(BIN) dev --nodes 3

.PHONY: quick
quick: ## test the router, the dispatcher and the transcripts, or the packages in PKG
	$(GO) test -short -run '^Test' $(or $(PKG),./server/calls/router ./server/calls/dispatch ./test/transcripts)

.PHONY: test
test: $(CI_PROGRAMS) ## run the unit and property tests of the product's packages with short iteration counts; needs only Go
	@$(UNIT_TEST) -short $(UNIT)

.PHONY: stress
stress: $(if $(findstring test/e2e,$(PKG)),test-binary) ## repeat each test for TIME=1s in the changed packages, or in PKG=./fsm or PKG=all; also RUN=REGEXP, RACE=1
	@$(GO) build -o bin/check/stress ./test/internal/stress
	@$(STRESS)

.PHONY: check check-all
check: check-runner ## run every stage of CI that has not passed with the same inputs; ALL=1 skips no stage
	@$(call run_stages,check-install,$(FOREGROUND),$(BACKGROUND))
check-all: check-runner ## like check, with long iteration counts and the slow suites
	@$(call run_stages,check-all-install,$(ALL_FOREGROUND),$(ALL_BACKGROUND)) -target $@ -precompile test-tools

# The packages whose tests accept -rewrite. The names in test/e2e change only with a release.
GOLDEN = $(filter-out ./test/e2e/% ./test/proof/% ./test/chart/,$(sort $(dir $(addprefix ./,$(shell git grep -lE --untracked 'flag.Bool."rewrite"|/datadriven"' -- '*_test.go')))))

.PHONY: golden
golden: ## rewrite golden files and the generated references, or only those in PKG; read the diff before you commit it
	$(GO) generate ./server/adminapi
	$(GO) test $(or $(PKG),$(GOLDEN)) -rewrite
	cd test/chart && $(GO) test -run Copies -rewrite

.PHONY: help help-all
help: ## list the everyday targets
	@$(call describe,Every day)
help-all: ## list all targets: also the stages, other tasks, checks on demand and benchmarks
	@$(call describe,)

##@ Stages of make check
# A stage installs its own prerequisites.

.PHONY: format
format: bin/tools/gofumpt ## check that gofumpt would change nothing
	@unformatted=$$(bin/tools/gofumpt -l .) && \
	  test -z "$$unformatted" || { echo "not gofumpt-formatted:"; echo "$$unformatted"; exit 1; }

# Without a package argument, go test also prints the warnings of tests that pass.
.PHONY: docs
docs: ## check the links, indexes and references of the documentation and the generated files, and warn about long pages
	$(GO) test ./test/internal/apigen
	cd test/docs && $(GO) test

.PHONY: arch
arch: ## check the layers, the owners of dependencies and the purity of the state machine
	$(GO) test -count=1 ./test/arch

.PHONY: integration
integration: $(CI_PROGRAMS) ## test whole nodes and clusters through the CLI and MCP, and the tools of the tests; needs only Go
	@$(UNIT_TEST) -short $(INTEGRATION)

.PHONY: examples
examples: ## run every command of the manual and the help pages against real nodes
	$(GO) test -run '^TestExamples$$' ./cmd/mcpraft/scripttest

.PHONY: policy
policy: ## check random calls and random administration against their models
	$(GO) test -count=1 -short ./test/policy ./test/administration

.PHONY: sim-short
sim-short: ## simulate clusters in virtual time for SEEDS=24 rounds
	SIM_SEEDS=$(or $(SEEDS),24) $(GO) test -count=1 -timeout 20m ./test/sim

# The other tests of these packages set no failpoint, and run in the stage test.
CRASH_FILES = $(shell grep -l '^//go:build failpoint' $(FAILPOINTS:=/*_test.go))

.PHONY: crash
crash: ## use failpoints to crash at every step of save, archive, prune, restore and install
	$(GO) test -tags failpoint -run '$(call tests_in,$(CRASH_FILES))' $(FAILPOINTS)

ALLOCATION_FILES = $(shell grep -rl --include='*_test.go' 'prereq\.Inlining' cmd fsm internal raftnode server snapshot wal)

.PHONY: allocations
allocations: ## run the tests that count allocations, which need the product compiled with inlining
	$(GO) test -short -run '$(call tests_in,$(ALLOCATION_FILES))' $(sort $(addprefix ./,$(dir $(ALLOCATION_FILES))))

.PHONY: race
race: $(CI_PROGRAMS) ## test the path of a tool call with the race detector; needs a C compiler
	$(RACE_TEST) -short $(CALL_PATH)
	$(RACE_TEST) -short -run 'TestTranscripts/^(failures|sessions|stateless)$$' ./test/transcripts

.PHONY: e2e
e2e: softhsm2 $(call on_linux,uv) test-binary rerun ## test real processes, the upgrade from the previous release and every release's stored data; needs npm and the Git history
	$(RERUN_TEST) -short $(SKIP_SLOW) -timeout 25m ./test/e2e

.PHONY: conformance
conformance: peers test-binary rerun ## run the official MCP conformance suite, clients and servers through three nodes, with and without node failures; needs npm
	$(RERUN_TEST) $(SKIP_SLOW) -timeout 20m ./test/e2e/peers

.PHONY: console console-source
console: console-source test-binary rerun ## check the console's types and third-party modules, and test its main pages in Chromium while nodes fail; needs npm
	$(RERUN_TEST) $(SKIP_SLOW) -timeout 25m ./test/e2e/browser
console-source: browser
	node test/e2e/browser/scripts/check.mjs
	node --test test/e2e/browser/scripts/lib.test.mjs

.PHONY: lint
lint: linters bin/tools/golangci-lint ## lint the new lines of Go, and the new JavaScript, Python and shell files; needs npm and the Git history
	GOLANGCI_LINT=$(CURDIR)/bin/tools/golangci-lint ESLINT=test/lint/node_modules/.bin/eslint RUFF=$(RUFF) test/lint/lint.sh $(LINT_BASE)

.PHONY: compile
compile: ## compile the suites that make check does not run, without linking them
	$(GO) list -export -test ./test/... >/dev/null

.PHONY: apidiff
apidiff: bin/tools/apidiff ## check that server/adminapi is compatible with the previous release; needs the Git history
	GO=$(GO) test/apidiff.sh $(RELEASE)

.PHONY: actionlint
actionlint: ## check the GitHub workflows
	$(GO) run github.com/rhysd/actionlint/cmd/actionlint@v1.7.12

##@ More stages of make check-all

.PHONY: test-full
test-full: $(CI_PROGRAMS) ## like test and integration, with long iteration counts and exhaustive sweeps
	@$(UNIT_TEST) $(GO_ONLY)

.PHONY: policy-full
policy-full: ## like policy, with five times as many seeds
	$(GO) test -count=1 ./test/policy ./test/administration

.PHONY: sim-full
sim-full: ## like sim-short, for SEEDS=200 rounds
	SIM_SEEDS=$(or $(SEEDS),200) $(GO) test -count=1 -timeout 20m ./test/sim

.PHONY: openapi
openapi: test/openapi/node_modules/.package-lock.json ## convert public example descriptions and check their tools; needs npm
	$(GO) test -count=1 ./test/openapi

.PHONY: test-bench
test-bench: ## run the unit tests of the benchmark harness
	cd test/bench && $(GO) test .

.PHONY: race-full
race-full: $(CI_PROGRAMS) ## like race, for all concurrent packages and with long iteration counts
	$(RACE_TEST) $(CONCURRENT)

.PHONY: e2e-full
e2e-full: softhsm2 $(call on_linux,uv) test-binary rerun ## like e2e, with the slow tests and every case of the long tests
	$(RERUN_TEST) -timeout 40m ./test/e2e

.PHONY: conformance-full
conformance-full: peers test-binary rerun ## like conformance, with the slow tests of the official clients and servers
	$(RERUN_TEST) -timeout 20m ./test/e2e/peers

.PHONY: console-full
console-full: console-source test-binary rerun ## like console, for every page
	$(RERUN_TEST) -timeout 25m ./test/e2e/browser

.PHONY: frameworks
frameworks: peers framework-clients test-binary rerun ## call upstreams of both eras with mcp-go and four agent frameworks; needs npm
	$(RERUN_TEST) -timeout 10m ./test/frameworks

.PHONY: sdks
sdks: bin/python/installed bin/python-sdk2/installed bin/java-sdk/installed test-binary rerun ## run Python and Java clients and servers, directly and through three nodes, also with node failures
	$(RERUN_TEST) -timeout 30m ./test/sdks

.PHONY: services redis observe s3
services: redis-server prometheus versitygw test-binary rerun ## test the cache, the dashboard, alerts and recovery with a real Redis, Prometheus and S3 server
	promtool test rules docs/samples/alerts_test.yaml docs/samples/alerts_days_test.yaml
	cd test/observe/schema && $(GO) test -count=1 .
	$(RERUN_TEST) -timeout 25m ./test/s3 ./test/e2e/services
redis observe s3: services

.PHONY: chart
chart: $(call on_linux,iproute2) ## render the Helm chart, and check its objects, its errors and its images
	cd test/chart && $(GO) test -count=1 -timeout 20m ./...

.PHONY: jepsen-smoke
jepsen-smoke: ## inject a few faults once each and verify that each took effect; root enables more faults
	rm -rf bin/jepsen-smoke
	$(JEPSEN) selftest --hold 3s --quiet 2s --out bin/jepsen-smoke $(if $(JEPSEN_ROOT),--archive $(JEPSEN_ROOT),--network proxies) \
	  --faults kill-leader,isolate-leader-one-way,split,pause,upstream-garbage,transfer,disk-full,fill-home,leak-threads,power-loss-all,clock-jump
	$(JEPSEN) selftest --hold 5s --quiet 2s --out bin/jepsen-smoke/homes --network proxies --failpoints --workloads files \
	  --faults move-homes,crash-in-move

.PHONY: vet
vet: ## run go vet on all code with and without failpoints, and check that go fix would change nothing
	$(GO) vet ./...
	$(GO) vet -tags failpoint $(FAILPOINTS)
	cd test/bench && $(GO) vet .
	@fixes=$$($(GO) fix -diff ./...) && test -z "$$fixes" || { echo "$$fixes"; exit 1; }

.PHONY: staticcheck
staticcheck: bin/tools/staticcheck ## run staticcheck on all code
	bin/tools/staticcheck ./...

.PHONY: vet-macos
vet-macos: ## run go vet on the macOS build
	GO=$(GO) test/macos/vet.sh
