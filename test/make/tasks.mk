##@ Other tasks

.PHONY: demo
demo: build ## send calls for a minute while three nodes are killed and restarted, and report any losses
	$(BIN) demo

.PHONY: build-fips
build-fips: ## build bin/mcpraft-fips with the Go Cryptographic Module v1.0.0, with FIPS 140 mode on by default
	GOFIPS140=v1.0.0 CGO_ENABLED=0 $(GO) build $(COMPILE) -ldflags '$(LDFLAGS)' -o $(BIN)-fips ./cmd/mcpraft

.PHONY: dist
dist: ## build a release of TAG=HEAD in dist/: archives, deb, rpm, apk, images, chart, SBOMs, checksums; PLATFORMS='linux/amd64 …' RUNTIMES='amd64 …'|none
	$(GO) run ./packaging/release -ref $(or $(TAG),HEAD) $(if $(PLATFORMS),-platforms '$(PLATFORMS)') $(if $(RUNTIMES),-runtimes '$(RUNTIMES)')

.PHONY: clean
clean: ## remove build output
	rm -rf bin
