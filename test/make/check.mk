# Definitions that the stages share, and the parts of make check.

# packages returns the directories that match the pattern $(1) but not the regular expression $(2).
packages = $(patsubst github.com/mcpraft/mcpraft/%,./%,$(shell CGO_ENABLED=0 $(GO) list -buildvcs=false -e -find $(1) | grep -Ev '$(2)'))

# describe prints the documented targets under the heading $(1), or under all headings.
describe = awk -F':.*\#\# ' -v only='$(1)' \
  '/^\#\#@ / { heading = substr($$0, 5); show = only == "" || heading == only; if (show) printf "\n%s:\n", heading } \
  show && /^[a-z0-9-]+:.*\#\# / { printf "  %-20s %s\n", $$1, $$2 }' $(MAKEFILE_LIST)

# With CI or ALL=1, neither make check nor go test reuses an earlier result.
RUN_ALL := $(CI)$(filter-out 0,$(ALL))

# All checks build as a release does, so that they share one set of compiled packages. Only the race
# detector needs cgo. The vet target replaces the checks of go test. Less frequent garbage collection
# saves a quarter of the compiler's time.
CHECKS := check-runner check-build check-install test-binary test-tools fips golden quick policy-proof administration-proof $(FOREGROUND) $(BACKGROUND)
$(CHECKS): export CGO_ENABLED := 0
$(CHECKS): export GOFLAGS := $(shell $(GO) env GOFLAGS) -trimpath -vet=off -ldflags=-w $(if $(RUN_ALL),-count=1)
$(CHECKS): export GOGC := 400
race: export CGO_ENABLED := 1

# All suites that start processes test one binary, unless MCPRAFT_BINARY names another. The binary's
# default address is unusable, so that a test's CLI cannot reach a developer's own node.
PROCESS_TEST = MCPRAFT_BINARY='$(or $(MCPRAFT_BINARY),$(CURDIR)/bin/test/mcpraft)' $(GO) test -count=1

.PHONY: test-binary
test-binary:
ifeq ($(MCPRAFT_BINARY),)
	$(GO) build -ldflags '-w -X github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli.DefaultAddr=127.0.0.1:0' -o bin/test/mcpraft ./cmd/mcpraft
endif

# As root, the tests use packet-level network faults and disks that can fill up or lose unsynced
# writes. Other users get proxies.
JEPSEN := $(GO) run ./jepsen/cmd/jepsen
JEPSEN_ROOT := $(if $(filter 0,$(shell id -u)),--disk 268435456 --fuse --shift-clocks --failpoints)

# The recipe of check refers to MAKE only through this variable, so that make -n does not run it.
RUN_STAGES = exec bin/check/runner $(if $(RUN_ALL),-all) -make '$(MAKE)' -go '$(GO)' \
  -prepare 'check-build check-install' -precompile test-tools \
  -foreground '$(FOREGROUND)' -background '$(BACKGROUND)' -whole-tree '$(WHOLE_TREE)'

.PHONY: check-runner check-build check-install check-foreground check-background check-stages
check-runner:
	@$(GO) build -o bin/check/runner ./test/internal/check
check-build:
	$(GO) build ./...
	$(MAKE) test-binary
# Install before the first stage starts, because programs are inputs of the stages.
check-install:
	$(MAKE) -k -j1 softhsm2 redis-server prometheus $(call on_linux,iproute2) $(CI_PROGRAMS) browser peers test/openapi/node_modules/.package-lock.json
check-foreground:
	$(MAKE) -j1 $(FOREGROUND)
check-background:
	nice -n 19 $(MAKE) -j1 test-tools $(BACKGROUND)
check-stages:
	@echo $(FOREGROUND) $(BACKGROUND)

# Compile what the last tests of make check need, before they need it.
.PHONY: test-tools
test-tools: versitygw
	cd test/chart && $(GO) list -export -deps -test . >/dev/null
