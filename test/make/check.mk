# Definitions that the stages share, and the parts of make check.

# packages returns the directories that match the pattern $(1) but not the regular expression $(2).
packages = $(patsubst github.com/mcpraft/mcpraft/%,./%,$(shell CGO_ENABLED=0 $(GO) list -buildvcs=false -e -find $(1) | grep -Ev '$(2)'))

# describe prints the documented targets under the heading $(1), or under all headings.
describe = awk -F':.*\#\# ' -v only='$(1)' \
  '/^\#\#@ / { heading = substr($$0, 5); show = only == "" || heading == only; if (show) printf "\n%s:\n", heading } \
  show && /^[a-z0-9-]+:.*\#\# / { printf "  %-20s %s\n", $$1, $$2 }' $(MAKEFILE_LIST)

# With CI or ALL=1, neither make check nor go test reuses an earlier result.
RUN_ALL := $(CI)$(filter-out 0,$(ALL))

# tests_in returns a pattern for -run that matches the tests in the files $(1).
tests_in = ^($(shell sed -nE 's/^func ((Test|Fuzz)[[:alnum:]_]*).*/\1/p' $(1) | paste -sd'|' -))$$

# SKIP_SLOW omits the tests that only make check-all runs.
SKIP_SLOW = -skip '^($(shell grep '^Test' test/make/slow-tests.txt | paste -sd'|' -))$$'

# The everyday targets and the stages of make check share one set of compiled packages. They compile
# without inlining, which saves a third of the compiler's time. The other stages of make check-all compile
# as a release does.
EVERYDAY := $(sort check-runner check-build check-install check-all-install rerun test-binary golden quick stress \
  $(FIRST) $(FOREGROUND) $(BACKGROUND))
THOROUGH := $(filter-out $(EVERYDAY),test-tools fips policy-proof administration-proof $(ALL_FOREGROUND) $(ALL_BACKGROUND))
# The standard library retains its inlining, because tests spend most of their time there. An exception
# for the pattern std would not work: go test ignores it for packages that only a test imports.
LARGE_MODULES := github.com golang.org/x google.golang.org cel.dev honnef.co mvdan.cc
INLINING      := $(patsubst %,'-gcflags=%/...=-dwarf=false -l',$(LARGE_MODULES))
allocations: INLINING += -gcflags=github.com/mcpraft/...=-dwarf=false
$(THOROUGH) bench-console: INLINING :=
allocations $(THOROUGH): TEST_INLINING := on

# Only the race detector needs cgo. The linters replace the checks of go test. Less frequent garbage
# collection saves a quarter of the compiler's time.
CHECKS       := $(EVERYDAY) $(THOROUGH)
USER_GOFLAGS := $(shell $(GO) env GOFLAGS)
$(CHECKS): export CGO_ENABLED := 0
$(CHECKS): export GOFLAGS = $(USER_GOFLAGS) $(COMPILE) $(INLINING) -vet=off -ldflags=-w $(if $(RUN_ALL),-count=1)
$(CHECKS): export GOGC := 400
$(CHECKS): export MCPRAFT_TEST_INLINING = $(or $(TEST_INLINING),off)

# Two processors run three packages at once, because the slowest packages wait for their nodes.
UNIT_TEST = $(GO) test -timeout 30m $(if $(filter 2,$(shell nproc 2>/dev/null)),-p 3)

# The tag selects the compressor of a release, which Pebble replaces with a C library under cgo. By default,
# the race detector sleeps for a second when a process exits.
RACE_ENV = CGO_ENABLED=1 GOFLAGS="$$GOFLAGS -tags=pebblegozstd" GORACE="atexit_sleep_ms=0 $$GORACE"
# With several threads, two timers of one synctest bubble can run at once and crash the race detector
# (https://go.dev/issue/78156). One thread finds races too, because the detector looks for missing
# synchronization and not for simultaneous accesses.
RACE_TEST = $(RACE_ENV) $(GO) test -race -cpu 1 -timeout 30m

# All suites that start processes test one binary, unless MCPRAFT_BINARY names another. The binary's
# default address is unusable, so that a test's CLI cannot reach a developer's own node.
BINARY_ENV   = MCPRAFT_BINARY='$(or $(MCPRAFT_BINARY),$(CURDIR)/bin/test/mcpraft)'
PROCESS_TEST = $(BINARY_ENV) $(GO) test -count=1
# RERUN_TEST runs a failed test once more. Use it only for real processes and browsers.
RERUN_TEST   = $(BINARY_ENV) bin/check/rerun $(GO) test -count=1

# By default, make stress tests the changes that are not pushed yet.
SINCE ?= $(or $(shell git rev-parse -q --verify --short '@{upstream}' 2>/dev/null || git rev-parse -q --verify --short origin/HEAD),HEAD)
STRESS = $(BINARY_ENV) $(if $(filter-out 0,$(RACE)),$(RACE_ENV) bin/check/stress -race,bin/check/stress) -go '$(GO)' \
  $(if $(TIME),-time '$(TIME)') $(if $(COUNT),-count '$(COUNT)') $(if $(RUN),-run '$(value RUN)') \
  $(if $(PKG),,-since '$(SINCE)') $(or $(filter-out all,$(PKG)),$(GO_ONLY))

.PHONY: rerun
rerun:
	@$(GO) build -o bin/check/rerun ./test/internal/rerun

.PHONY: test-binary
test-binary:
ifeq ($(MCPRAFT_BINARY),)
	$(GO) build -ldflags '-w -X github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli.DefaultAddr=127.0.0.1:0' -o bin/test/mcpraft ./cmd/mcpraft
endif

# As root, the tests use packet-level network faults and disks that can fill up or lose unsynced
# writes. Other users get proxies.
JEPSEN := $(GO) run ./jepsen/cmd/jepsen
JEPSEN_ROOT := $(if $(filter 0,$(shell id -u)),--disk 268435456 --fuse --shift-clocks --failpoints)

# run_stages installs with the target $(1), and runs the lanes $(2) and $(3). Recipes refer to MAKE only
# through this variable, so that make -n does not run them.
run_stages = exec bin/check/runner $(if $(RUN_ALL),-all) -make '$(MAKE)' -go '$(GO)' -first '$(FIRST)' \
  -prepare 'check-build $(1)' -foreground '$(2)' -background '$(3)' -whole-tree '$(WHOLE_TREE)'

.PHONY: check-runner check-build check-install check-all-install check-foreground check-background check-stages check-all-stages
check-runner:
	@$(GO) build -o bin/check/runner ./test/internal/check
check-build:
	$(GO) build ./...
	$(MAKE) test-binary
# Install before the lanes start, because programs are inputs of the stages.
check-install:
	$(MAKE) -k -j1 softhsm2 $(call on_linux,uv) $(CI_PROGRAMS) browser peers linters
check-all-install:
	$(MAKE) -k -j1 check-install framework-clients redis-server prometheus $(call on_linux,iproute2) test/openapi/node_modules/.package-lock.json
check-foreground:
	$(MAKE) -j1 $(FIRST) $(FOREGROUND)
check-background:
	nice -n 19 $(MAKE) -j1 $(BACKGROUND)
check-stages:
	@echo $(FIRST) $(FOREGROUND) $(BACKGROUND)
check-all-stages:
	@echo $(FIRST) $(ALL_FOREGROUND) $(ALL_BACKGROUND)

# Compile what the last tests of make check-all need, before they need it.
.PHONY: test-tools
test-tools: versitygw
	cd test/chart && $(GO) list -export -deps -test . >/dev/null
