#!/bin/sh
# Compares the exported Go API of every importable product package with a release, and fails on an
# incompatible change. Run it from the root of the repository: test/apidiff.sh COMMIT
set -eu
release=${1:?usage: test/apidiff.sh COMMIT}
go=${GO:-go}

if ! git cat-file -e "$release^{commit}" 2>/dev/null; then
	echo "cannot compare the Go API: commit $release is not in this clone; run: git fetch --unshallow" >&2
	# A source archive has no history, so only CI treats this as a failure.
	test -z "${CI:-}"
	exit
fi

apidiff=$($go tool -modfile=test/tools/tools.mod -n apidiff)
module=$($go list -m)
old=$(mktemp -d)
trap 'rm -rf "$old"' EXIT
export CGO_ENABLED=0 # as in a release; apidiff then type-checks the source and compiles nothing

# apidiff compares only the packages that the old tree contains, and ignores internal packages.
# Remove test support and commands, which programs do not import.
git archive "$release" | tar -x -C "$old"
(
	cd "$old"
	rm -rf test jepsen cmd/mcpraft/mcprafttest internal/clustertest
	$go list -e -f '{{if eq .Name "main"}}{{.Dir}}{{end}}' ./... | while read -r dir; do rm "$dir"/*.go; done
	"$apidiff" -m -w api "$module"
)
"$apidiff" -m -incompatible "$old/api" "$module" >"$old/changes" 2>"$old/log" || # the log also lists every internal package
	{ cat "$old/log" >&2; exit 1; }

# Each exception matches one message of apidiff. Do not add one for a change that can be avoided.
awk -v release="$release" '
	# MaxOp is defined as the highest operation number, so it can grow but not shrink.
	/^- \.\/server\/adminapi\.MaxOp: value changed from [0-9]+ to [0-9]+$/ && $8 > $6 { next }

	# The internal packages of server have moved into their parts. No program can name their types, so a
	# declaration is compatible if only these paths differ. Remove this exception at the next release.
	/^- [^ ]+: changed from / {
		both = substr($0, index($0, " changed from ") + 14)
		gsub(/\/server\/internal\/(admin|operations|calls|observability|identity|policy|upstreams|base)\//, "/server/internal/", both)
		before = substr(both, 1, (length(both) - 4) / 2)
		if (both == before " to " before && $0 ~ /\/server\/internal\//) next
	}

	{ print; failed = 1 }
	END {
		if (failed) print "These changes break programs written for " release ". Keep each old name as an alias or a wrapper in deprecated.go."
		exit failed
	}
' "$old/changes" >&2
