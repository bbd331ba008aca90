#!/bin/sh
# Vets the macOS build of the released commands, on any system. `make vet-macos` runs this script.
set -eu
cd "$(dirname "$0")/../.."
go=${GO:-go}
export GOOS=darwin GOARCH=arm64 CGO_ENABLED=0

packages=$($go list -deps -f '{{if and .Module .Module.Main}}{{.ImportPath}}{{end}}' \
	./cmd/mcpraft ./cmd/mcpraft-pkcs11)

# go vet has no flag to omit tests, which would make it compile most packages twice. An overlay
# hides them, except in the package that the macOS job tests.
overlay=$(mktemp)
trap 'rm -f "$overlay"' EXIT
hidden=$(find . -name node_modules -prune -o -name '*_test.go' ! -path './server/upstreams/process/*' -print |
	sed 's/.*/"&":""/' | paste -sd, -)
printf '{"Replace":{%s}}\n' "$hidden" >"$overlay"

# Nothing runs the compiled packages, so they need no optimization or debug information.
# shellcheck disable=SC2086 # one argument per package
$go vet -overlay "$overlay" -gcflags 'all=-N -l -dwarf=false' $packages
