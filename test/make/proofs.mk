##@ Checks on demand
# Unlike a stage, these targets can select a test by name, to repeat it with more load.

.PHONY: policy-proof
policy-proof: ## run the policy model for HISTORIES=20000 histories
	POLICY_HISTORIES=$(or $(HISTORIES),20000) $(GO) test -v -count=1 -timeout 4h ./test/policy

.PHONY: administration-proof
administration-proof: ## run the model of administration for SEQUENCES=5000 sequences, in batches of 250
	@# A process retains some memory of each sequence, so each runs one batch.
	for seed in $$(seq 0 250 $$(($(or $(SEQUENCES),5000) - 1))); do \
		ADMIN_SEED=$$seed ADMIN_SEQUENCES=250 $(GO) test -count=1 -timeout 1h ./test/administration || exit 1; \
	done

.PHONY: cache-proof
cache-proof: ## check random rules, calls and changes on three nodes against a model of cache isolation; STEPS=1000000
	CACHE_STEPS=$(or $(STEPS),1000000) $(GO) test -count=1 -timeout 1h -run TestNobodyGets ./server/calls/cache

.PHONY: pitr-proof
pitr-proof: ## restore random histories to a thousand random points and compare each with the state at that point
	PITR_POINTS=$(or $(POINTS),1000) $(GO) test -count=1 -timeout 1h -run TestAnyPointIsRestoredAsItWas ./snapshot/recovery

.PHONY: sim
sim: ## simulate clusters in virtual time for SEEDS=2000 rounds, one process each
	SIM_SEEDS=$(or $(SEEDS),2000) $(GO) test -count=1 -timeout 2h ./test/sim

.PHONY: power-loss
power-loss: ## simulate more than 500 cluster-wide power losses that drop unsynced writes; SEEDS=80
	SIM_ATTACKS=crash-all,transfer SIM_SEEDS=$(or $(SEEDS),80) $(GO) test -v -count=1 -timeout 2h -run '^TestSeed$$' ./test/sim

.PHONY: fuzz
fuzz: ## run every fuzz target for FUZZTIME=60s each
	test/fuzz.sh $(or $(FUZZTIME),60s)

.PHONY: govulncheck
govulncheck: ## report known vulnerabilities that the binaries can reach; downloads Go's database, or reads VULNDB=URL
	CGO_ENABLED=0 $(GO) tool -modfile=test/tools/vuln.mod govulncheck $(if $(VULNDB),-db '$(VULNDB)') ./cmd/mcpraft ./cmd/mcpraft-pkcs11

# Use the same module as build-fips. Later modules gather entropy from the clock, which yields none
# in the virtual time of tests.
FIPS_TEST := GOFIPS140=v1.0.0 $(GO) test -exec 'env GODEBUG=fips140=only'

# The end-to-end tests build their own binary here, with that module.
.PHONY: fips
fips: softhsm2 $(CI_PROGRAMS) ## run the tests that need only Go, and make e2e, with the module of build-fips and GODEBUG=fips140=only
	$(FIPS_TEST) -timeout 20m $(GO_ONLY) $(if $(wildcard test/openapi/node_modules),./test/openapi)
	$(FIPS_TEST) -count=1 -timeout 25m ./test/e2e

.PHONY: keys
keys: softhsm2 bin/vault/bin/vault test-binary ## test encryption with SoftHSM2 and Vault; as root, also search raw disk images for plaintext; needs micromamba
	DISK_IMAGES=$(if $(filter 0,$(shell id -u)),1) $(PROCESS_TEST) -timeout 15m -run 'Encrypt|Kit|RootKey|FIPS' ./test/e2e
	VAULT_PROGRAM=$(abspath bin/vault/bin/vault) DISK_IMAGES=$(if $(filter 0,$(shell id -u)),1) $(PROCESS_TEST) -timeout 15m ./test/proof/vault

.PHONY: aws-proof
aws-proof: test-binary ## verify every signed request with botocore while a mock rotates the keys; needs Debian's python3-botocore
	BOTOCORE_PYTHON=/usr/bin/python3 $(PROCESS_TEST) -v ./test/proof/aws

.PHONY: backends
backends: test-binary ## run 256 official clients per session backend while each node is killed and restarted
	BACKEND_CLIENTS=256 $(PROCESS_TEST) -v -timeout 15m -run BackendsKeepTheirPromises ./test/e2e

.PHONY: disaster
disaster: test-binary ## run TIME=5m of load with a destination outage and a leader kill, lose all data directories, and restore from a directory and from S3
	LOAD_TIME=$(or $(TIME),5m) $(PROCESS_TEST) -v -timeout 2h -run 'TestALostClusterComesBack' ./test/e2e ./test/e2e/services

.PHONY: protocol-proof
protocol-proof: peers test-binary ## run 1,000 tasks while a node is killed every 10 s, and check the fake MCP server against the conformance suite; needs npm
	PROTOCOL_PROOF=1 $(PROCESS_TEST) -v -timeout 20m ./test/proof/protocol

.PHONY: agents-proof
agents-proof: bin/python-agents/installed bin/spring-ai/installed test-binary ## run the examples of six agent frameworks with a scripted model, directly and through three nodes
	AGENTS_PYTHON=$(abspath bin/python-agents/bin/python) SPRING_JARS=$(abspath bin/spring-ai) $(PROCESS_TEST) -v -timeout 30m ./test/proof/agents

.PHONY: sign-in
sign-in: peers browser bin/python/installed test/proof/signin/programs/node_modules/.package-lock.json test-binary ## test logins and sign-ins with third-party providers and clients; TIME=5m per phase of load; needs npm
	SIGN_IN=1 SIGN_IN_TIME=$(or $(TIME),5m) HYDRA=$(HYDRA) ZITADEL=$$($(GO) tool -modfile=test/tools/zitadel.mod -n server) \
	  PYTHON_SDK1=$(abspath bin/python/bin/python) SIGN_IN_PICTURES=$(abspath bin/pictures) \
	  $(PROCESS_TEST) -v -timeout 1h ./test/proof/signin

.PHONY: keycloak-proof
keycloak-proof: $(KEYCLOAK)/bin/kc.sh $(KEYCLOAK_JAVA)/bin/java openssl test-binary ## follow the identity provider guide with Keycloak; needs Maven, and micromamba or KEYCLOAK_JAVA, the home of Java 25
	KEYCLOAK_DIR=$(abspath $(KEYCLOAK)) KEYCLOAK_JAVA=$(abspath $(KEYCLOAK_JAVA)) $(PROCESS_TEST) -v -timeout 30m ./test/proof/keycloak

.PHONY: workloads-proof
workloads-proof: bin/kubernetes/bin/kube-apiserver test-binary ## call tools with the service account tokens of a real kube-apiserver; needs micromamba
	KUBERNETES_BIN=$(abspath bin/kubernetes/bin) $(PROCESS_TEST) -timeout 10m -run Workloads ./test/proof/kubernetes

RELEASE_BINARY ?= bin/releases/$(RELEASE)/mcpraft

.PHONY: kubernetes-proof
kubernetes-proof: bin/kubelet/installed $(RELEASE_BINARY) iproute2 nftables openssl test-binary ## run the Kubernetes guide on a real kubelet while clients call a tool; needs root, apt, micromamba and the Git history
	@# An interrupted test cannot remove its directory.
	dir=$$(mktemp -d) && trap 'rm -rf "$$dir"' EXIT && trap 'exit 1' INT TERM && chmod 755 "$$dir" && \
	  TMPDIR=$$dir KUBELET_BIN=$(abspath bin/kubelet/programs) RELEASE=$(RELEASE) RELEASE_BINARY=$(abspath $(RELEASE_BINARY)) \
	  $(PROCESS_TEST) -v -timeout 45m -run KubernetesGuide ./test/proof/kubernetes

bin/releases/$(RELEASE)/mcpraft:
	mkdir -p $(@D)/source
	git archive $(RELEASE) | tar -x -C $(@D)/source
	CGO_ENABLED=0 $(GO) -C $(@D)/source build $(COMPILE) -buildvcs=false -o ../mcpraft ./cmd/mcpraft
	rm -r $(@D)/source

.PHONY: portal-proof
portal-proof: browser bin/vscode/installed test/proof/signin/programs/node_modules/.package-lock.json test-binary ## test the portal with Chromium, and the Registry API with VS Code; needs npm and micromamba
	SIGN_IN=1 VSCODE=$(abspath bin/vscode) SIGN_IN_PICTURES=$(abspath bin/pictures) $(PROCESS_TEST) -v ./test/proof/portal

RUN_SCRIPT := $(PROCESS_TEST) -v -timeout 20m ./test/proof/console

.PHONY: console-states
console-states: browser test-binary ## check every console page in every state, and save screenshots in bin/pictures; needs npm
	CONSOLE_SCRIPT=states.mjs CONSOLE_PICTURES=$(abspath bin/pictures) $(RUN_SCRIPT)

.PHONY: console-screenshots
console-screenshots: browser test-binary ## retake the screenshots in docs/images after five minutes of traffic; needs npm and the Inter font
	CONSOLE_SCRIPT=screenshots.mjs CONSOLE_SCREENSHOTS=$(abspath docs/images) $(RUN_SCRIPT)

.PHONY: openapi-proof
openapi-proof: peers test/openapi/node_modules/.complete test/openapi/services/node_modules/.package-lock.json bin/gitea/bin/gitea bin/frameworks/installed test-binary ## convert 2,639 public descriptions, and call Prism, Gitea and three web frameworks as tools; needs npm and micromamba
	OPENAPI_PROOF=1 GITEA=$(abspath bin/gitea/bin/gitea) FRAMEWORKS_PYTHON=$(abspath bin/frameworks/bin/python) \
	  $(PROCESS_TEST) -timeout 1h ./test/openapi ./test/proof/openapi

CERBOS_PACKAGE = cerbos-$(shell node -p 'process.platform + "-" + process.arch')

.PHONY: cerbos
cerbos: ## run the AuthZEN examples of the docs against Cerbos; needs npm
	npm install --prefix bin/cerbos --ignore-scripts --no-audit --no-fund --loglevel=error @cerbos/$(CERBOS_PACKAGE)@0.55.0
	CERBOS=$(abspath bin/cerbos/node_modules/@cerbos/$(CERBOS_PACKAGE)/$(CERBOS_PACKAGE)) $(GO) test -v -count=1 -run Cerbos ./server/policy/guardrail

REGISTRY_MODULE := github.com/modelcontextprotocol/registry/cmd/registry@v1.8.21
REAL_ENTRIES    := github.com/stacklok/toolhive-catalog@v0.20260824.0

.PHONY: registry-proof
registry-proof: test-binary postgresql ## test against the official registry server and 110 real entries; needs npm, Landlock and PostgreSQL, which it installs with apt
	GOBIN=$(abspath bin) $(GO) install $(REGISTRY_MODULE)
	$(GO) mod download $(REAL_ENTRIES)
	REGISTRY_SERVER=$(abspath bin/registry) POSTGRES_BIN=$$(pg_config --bindir) \
		REGISTRY_CATALOG=$$($(GO) env GOMODCACHE)/$(REAL_ENTRIES)/pkg/catalog/toolhive/data/registry-upstream.json \
		$(PROCESS_TEST) -v -timeout 20m ./test/proof/registry ./server/upstreams/serverentry

.PHONY: sandbox-servers
sandbox-servers: bin/python/installed chromium test-binary ## install published stdio servers into empty caches and compare them across sandbox levels; needs npm
	SANDBOX_PYTHON=$(abspath bin/python/bin/python) $(PROCESS_TEST) -v -timeout 30m ./test/proof/sandbox

.PHONY: packages-proof
packages-proof: bin/runtimes/installed bin/runtimes-3.14/installed bin/mongodb/installed chromium postgresql redis-server systemd test-binary ## compare 30 published npm and PyPI servers with npx and uvx, also on a replaced node, and measure their cost; needs root, micromamba and user namespaces
	PACKAGES_RUNTIMES=$(abspath bin/runtimes) PACKAGES_OLDER_RUNTIMES=$(abspath bin/runtimes-3.14) \
		MONGOD=$(abspath bin/mongodb/bin/mongod) POSTGRES_BIN=$$(pg_config --bindir) \
		$(PROCESS_TEST) -v -timeout 2h -parallel 2 -skip TheirHomes ./test/proof/packages

.PHONY: homes-proof
homes-proof: bin/runtimes-3.14/installed versitygw test-binary ## keep the data of three published servers through a replaced node, a destroyed node and a restore from S3; needs micromamba and user namespaces
	PACKAGES_RUNTIMES=$(abspath bin/runtimes-3.14) $(PROCESS_TEST) -v -timeout 1h -run TheirHomes ./test/proof/packages

.PHONY: postgresql
postgresql:
	test -x "$$(pg_config --bindir)/initdb" || { apt-get update -qq && apt-get install -y -qq postgresql libpq-dev; }

SETUP_DIR := test/proof/setup

.PHONY: setup-proof setup-agents
setup-proof: ## compare published stdio servers before and after mcpraft setup, with restarts and a pause; needs npm and user namespaces
setup-agents: $(SETUP_DIR)/agents/node_modules/.package-lock.json ## compare Claude Code, Codex, Gemini CLI and opencode before and after mcpraft setup; needs npm and user namespaces
setup-proof setup-agents: $(SETUP_DIR)/node_modules/.package-lock.json $(call on_linux,iproute2) test-binary
	$(SETUP_DIR)/node_modules/.bin/tsc -p $(SETUP_DIR)
	SETUP_PROOF=$@ $(PROCESS_TEST) -v -timeout 20m ./test/proof/setup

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

.PHONY: dist-check
dist-check: dist-tools peers ## test the release artifacts of HEAD: go install, packages under systemd, upgrades under load, images, chart; needs root, apt and micromamba
	DIST_CHECK=1 $(GO) test -count=1 -v -timeout 2h ./test/dist
	cd test/chart && $(GO) vet ./... && $(GO) test -count=1 -timeout 20m ./...
