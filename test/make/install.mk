# Rules that install the prerequisites of tests.

on_linux = $(if $(filter Linux,$(shell uname -s)),$(1))

# Without these programs, a few unit tests of the firewall and the sandbox skip themselves. Under CI
# they fail instead.
UNIT_PROGRAMS := $(call on_linux,nftables iproute2 python3 default-jdk-headless)
CI_PROGRAMS   := $(if $(CI),$(UNIT_PROGRAMS))

##@ Installation

.PHONY: tools
tools: strace prometheus redis-server chromium softhsm2 $(UNIT_PROGRAMS) ## install strace, Prometheus, Redis, Chromium, SoftHSM2, nftables, iproute2, Python and a JDK for the tests; needs apt and root

# Each target is a Debian package. PROGRAM shows that the package is installed.
APT_PACKAGES := strace haproxy prometheus redis-server chromium softhsm2 nftables iproute2 openssl python3 python3-pip default-jdk-headless maven shellcheck systemd
softhsm2: PROGRAM := softhsm2-util
nftables: PROGRAM := nft
iproute2: PROGRAM := ip
python3: PROGRAM := /usr/bin/python3
python3-pip: PROGRAM := pip3
maven: PROGRAM := mvn
systemd: PROGRAM := systemd-analyze
default-jdk-headless: PROGRAM := /usr/bin/javac

# Debian starts HAProxy, Prometheus and Redis as services, which the tests do not need, so disable them.
.PHONY: $(APT_PACKAGES)
$(APT_PACKAGES):
	@command -v $(or $(PROGRAM),$@) >/dev/null && exit 0; test "$$(id -u)" = 0 && command -v apt-get >/dev/null || { echo "$@ is not installed: install it, or run make tools as root on a system with apt"; exit 1; }; \
	  apt-get install -y --no-install-recommends $@ || { apt-get update && apt-get install -y --no-install-recommends $@; } || exit 1; \
	  case $@ in haproxy|prometheus|redis-server) systemctl disable --now $@ 2>/dev/null || true;; esac

# The tests of PyPI packages need uv, which Debian lacks. They prefer the uv in PATH.
UV_VERSION := 0.14.1
.PHONY: uv
uv: python3
	@command -v uv >/dev/null || test -x bin/uv/bin/uv || { $(MAKE) python3-pip && pip3 install --quiet --target bin/uv uv==$(UV_VERSION); }

# Unlike go tool, go build uses the flags of the checks, and so shares their compiled packages.
bin/tools/gofumpt:       PACKAGE := mvdan.cc/gofumpt
bin/tools/golangci-lint: PACKAGE := github.com/golangci/golangci-lint/v2/cmd/golangci-lint
bin/tools/staticcheck:   PACKAGE := honnef.co/go/tools/cmd/staticcheck
bin/tools/apidiff:       PACKAGE := golang.org/x/exp/cmd/apidiff
bin/tools/%: always
	$(GO) build -modfile=test/tools/tools.mod -o $@ $(PACKAGE)

# The go command decides whether a tool is up to date, because the Go version also matters.
.PHONY: always
always:

RUFF_VERSION := 0.17.9
RUFF         := bin/ruff-$(RUFF_VERSION)/bin/ruff
$(RUFF):
	$(MAKE) python3-pip
	pip3 install --quiet --target bin/ruff-$(RUFF_VERSION) ruff==$(RUFF_VERSION)

.PHONY: linters
linters: shellcheck $(RUFF) test/lint/node_modules/.package-lock.json

test/lint/node_modules/.package-lock.json: test/lint/package-lock.json
	@command -v npm >/dev/null || { echo "make lint needs npm: install Node.js 26"; exit 1; }
	npm --prefix test/lint ci --ignore-scripts --loglevel=error
	@touch $@

.PHONY: dist-tools
dist-tools: DIST_TOOLS := curl iproute2 lintian mmdebstrap openssh-client openssl procps rpm rpmlint shellcheck skopeo systemd-container umoci
dist-tools:
	@test "$$(id -u)" = 0 && command -v apt-get >/dev/null || { echo "make dist-check needs root and apt: it boots Debian in containers"; exit 1; }
	@dpkg -s $(DIST_TOOLS) >/dev/null 2>&1 || { apt-get update && apt-get install -y --no-install-recommends $(DIST_TOOLS); }

.PHONY: peers
peers: test/e2e/peers/programs/node_modules/.package-lock.json test/e2e/peers/programs/bin/everything-server ## install the official clients, servers and conformance suite for the tests; needs npm

test/e2e/peers/programs/node_modules/.package-lock.json: test/e2e/peers/programs/package-lock.json
	@command -v npm >/dev/null || { echo "make peers needs npm: install Node.js 26"; exit 1; }
	npm --prefix test/e2e/peers/programs ci --no-audit --no-fund --loglevel=error
	@touch $@

test/e2e/peers/programs/bin/everything-server: go.mod
	$(GO) build -o $@ github.com/modelcontextprotocol/go-sdk/conformance/everything-server
	@touch $@

.PHONY: framework-clients
framework-clients: test/frameworks/node_modules/.package-lock.json test/frameworks/bin/mcpgo

# The frameworks run with the Node.js of test/e2e/peers/programs.
test/frameworks/node_modules/.package-lock.json: test/frameworks/package-lock.json
	@command -v npm >/dev/null || { echo "make frameworks needs npm: install Node.js 26"; exit 1; }
	npm --prefix test/frameworks ci --ignore-scripts --loglevel=error
	@touch $@

test/frameworks/bin/mcpgo: $(wildcard test/frameworks/mcpgo/*)
	cd test/frameworks/mcpgo && $(GO) build -o ../bin/mcpgo .
	@touch $@

.PHONY: versitygw
versitygw:
	$(GO) tool -modfile=test/tools/s3.mod -n versitygw >/dev/null

.PHONY: browser
browser: test/e2e/browser/scripts/node_modules/.package-lock.json test/e2e/browser/scripts/types chromium

# The console stage generates files here. If it also created the directory, make check would see an
# added file and not record the running stages as passed.
test/e2e/browser/scripts/types:
	@mkdir $@

test/e2e/browser/scripts/node_modules/.package-lock.json: test/e2e/browser/scripts/package-lock.json
	@command -v npm >/dev/null || { echo "make console needs npm: install Node.js 26"; exit 1; }
	npm --prefix test/e2e/browser/scripts ci --no-audit --no-fund --loglevel=error
	@touch $@

test/proof/signin/programs/node_modules/.package-lock.json: test/proof/signin/programs/package-lock.json
	@command -v npm >/dev/null || { echo "make sign-in needs npm: install Node.js 26"; exit 1; }
	npm --prefix test/proof/signin/programs ci --no-audit --no-fund --loglevel=error
	@touch $@

test/proof/setup/node_modules/.package-lock.json: test/proof/setup/package-lock.json
	@command -v npm >/dev/null || { echo "make setup-proof and make setup-agents need npm: install Node.js 26"; exit 1; }
	npm --prefix test/proof/setup ci --ignore-scripts --loglevel=error
	@touch $@

test/proof/setup/agents/node_modules/.package-lock.json: test/proof/setup/agents/package-lock.json
	@command -v npm >/dev/null || { echo "make setup-agents needs npm: install Node.js 26"; exit 1; }
	npm --prefix test/proof/setup/agents ci --loglevel=error
	@touch $@

test/openapi/node_modules/.package-lock.json: test/openapi/package-lock.json
	@command -v npm >/dev/null || { echo "make openapi needs npm: install Node.js 26"; exit 1; }
	npm --prefix test/openapi ci --omit=dev --ignore-scripts --loglevel=error
	@touch $@

test/openapi/node_modules/.complete: test/openapi/package-lock.json
	npm --prefix test/openapi ci --include=dev --ignore-scripts --loglevel=error
	@touch $@

test/openapi/services/node_modules/.package-lock.json: test/openapi/services/package-lock.json
	npm --prefix test/openapi/services ci --ignore-scripts --loglevel=error
	@touch $@

# The schema generator of Django REST framework needs the last three packages.
FRAMEWORK_PACKAGES := python=3.12 fastapi-core=0.136.3 uvicorn=0.54.0 python-multipart django=6.0.3 djangorestframework=3.17.0 inflection pyyaml uritemplate

bin/frameworks/installed: test/make/install.mk
	@command -v micromamba >/dev/null || { echo "make openapi-proof needs micromamba to install Python packages from conda-forge"; exit 1; }
	rm -rf bin/frameworks
	micromamba create -y -q -p $(abspath bin/frameworks) -c conda-forge $(FRAMEWORK_PACKAGES)
	@touch $@

# Each Python environment has the Python of .python-version, and the lock file that make python-locks writes.
# docs/reference/compatibility.md lists the versions.
UV = $$(command -v uv || echo bin/uv/bin/uv)

bin/python/installed: test/sdks/requirements/sdk1.txt
bin/python-sdk2/installed: test/sdks/requirements/sdk2.txt
bin/python-agents/installed: test/proof/agents/requirements.txt
bin/python/installed bin/python-sdk2/installed bin/python-agents/installed: | uv
	rm -rf $(@D)
	$(UV) venv --quiet $(@D)
	$(UV) pip sync --quiet --compile-bytecode --python $(@D)/bin/python $<
	@touch $@

.PHONY: python-locks
python-locks: uv ## lock the Python packages of the tests again, after a change to a requirements file that ends in .in
	for input in test/sdks/requirements/*.in test/proof/agents/requirements.in; do \
		$(UV) pip compile --quiet --universal --python-version $$(cat .python-version) --no-header --no-annotate $$input -o $${input%.in}.txt || exit 1; \
	done

COPY_JARS = mvn --batch-mode --quiet org.apache.maven.plugins:maven-dependency-plugin:3.8.1:copy-dependencies -DoutputDirectory=$(abspath $(@D)) -DmarkersDirectory=$(abspath $(@D)) -f $<

bin/java-sdk/installed: test/sdks/java/pom.xml $(wildcard test/sdks/java/*.java) | maven
	rm -rf $(@D)
	$(COPY_JARS)
	javac --release 25 -nowarn -cp '$(@D)/*' -d $(@D) test/sdks/java/*.java
	@touch $@

bin/spring-ai/installed: test/proof/agents/spring/pom.xml | maven
	rm -rf $(@D)
	$(COPY_JARS)
	@touch $@

# The programs of the runtimes image. basic-memory needs onnxruntime, which has no build for Python 3.15.
bin/runtimes/installed:      PYTHON := 3.15
bin/runtimes-3.14/installed: PYTHON := 3.14
bin/runtimes/installed bin/runtimes-3.14/installed: test/make/install.mk
	@command -v micromamba >/dev/null || { echo "make packages-proof and make homes-proof need micromamba to install Node.js, Python, uv and Git from conda-forge"; exit 1; }
	rm -rf $(@D)
	micromamba create -y -q -p $(abspath $(@D)) -c conda-forge nodejs=26 python=$(PYTHON) uv 'git>=2.52'
	@touch $@

bin/mongodb/installed:
	@command -v micromamba >/dev/null || { echo "make packages-proof needs micromamba to install MongoDB from conda-forge"; exit 1; }
	micromamba create -y -q -p $(abspath $(@D)) -c conda-forge mongodb
	@touch $@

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

bin/vault/bin/vault:
	@command -v micromamba >/dev/null || { echo "make keys needs micromamba, to install Vault"; exit 1; }
	micromamba create -y -q -p $(abspath bin/vault) -c conda-forge vault

bin/kubernetes/bin/kube-apiserver:
	@command -v micromamba >/dev/null || { echo "make workloads-proof needs micromamba, to install kube-apiserver and etcd"; exit 1; }
	micromamba create -y -q -p $(abspath bin/kubernetes) -c conda-forge kubernetes-server kubernetes-client etcd

# docs/reference/compatibility.md lists these versions.
KUBELET_PACKAGES := kubernetes-server=1.34.3 kubernetes-node=1.34.3 kubernetes-client=1.34.3 kubernetes-helm=3.19 etcd coredns
KUBELET_DEBS     := containerd runc containernetworking-plugins
KUBELET_PROGRAMS := $(addprefix bin/,etcd coredns helm kubectl kubelet kube-apiserver kube-controller-manager kube-scheduler kube-proxy) \
  $(addprefix debian/usr/,bin/containerd bin/containerd-shim-runc-v2 bin/ctr sbin/runc lib/cni/bridge lib/cni/host-local lib/cni/loopback)

# Debian's packages are only unpacked, because installing containerd would start it as a service.
bin/kubelet/installed:
	@command -v micromamba >/dev/null && command -v apt-get >/dev/null || { echo "make kubernetes-proof needs micromamba and Debian's apt, to install Kubernetes and containerd"; exit 1; }
	rm -rf bin/kubelet
	micromamba create -y -q -p $(abspath bin/kubelet) -c conda-forge $(KUBELET_PACKAGES)
	mkdir bin/kubelet/debian bin/kubelet/programs
	cd bin/kubelet/debian && { apt-get download $(KUBELET_DEBS) || { apt-get update && apt-get download $(KUBELET_DEBS); }; } && \
	  for deb in *.deb; do dpkg -x $$deb . || exit 1; done
	cd bin/kubelet && ln -L $(KUBELET_PROGRAMS) programs
	@touch $@

KEYCLOAK_VERSION := 26.7.3
KEYCLOAK         := bin/keycloak-$(KEYCLOAK_VERSION)
KEYCLOAK_JAVA    ?= bin/java/lib/jvm

$(KEYCLOAK)/bin/kc.sh:
	@command -v mvn >/dev/null || { echo "make keycloak-proof needs Maven, to download Keycloak"; exit 1; }
	mvn -B -q dependency:copy -Dartifact=org.keycloak:keycloak-quarkus-dist:$(KEYCLOAK_VERSION):tar.gz -DoutputDirectory=bin
	tar -xzf bin/keycloak-quarkus-dist-$(KEYCLOAK_VERSION).tar.gz -C bin
	rm bin/keycloak-quarkus-dist-$(KEYCLOAK_VERSION).tar.gz

bin/java/lib/jvm/bin/java:
	@command -v micromamba >/dev/null || { echo "make keycloak-proof needs micromamba to install Java, or KEYCLOAK_JAVA"; exit 1; }
	micromamba create -y -q -p $(abspath bin/java) -c conda-forge openjdk=25

bin/gitea/bin/gitea:
	micromamba create -y -q -p $(abspath bin/gitea) -c conda-forge gitea=1.25.5
