#!/bin/sh
# Compares the Go API of server/adminapi with a release. An incompatible change fails, unless the upgrade
# steps of CHANGELOG.md name it. Run it with: make apidiff
set -eu
release=${1:?usage: test/apidiff.sh COMMIT}
go=${GO:-go}

if ! git cat-file -e "$release^{commit}" 2>/dev/null; then
	echo "cannot compare the Go API: commit $release is not in this clone; run: git fetch --unshallow" >&2
	# A source archive has no history, so only CI treats this as a failure.
	test -z "${CI:-}"
	exit
fi

apidiff=$PWD/bin/tools/apidiff
package=$($go list -m)/server/adminapi
old=$(mktemp -d)
trap 'rm -rf "$old"' EXIT
export CGO_ENABLED=0 # as in a release; apidiff then type-checks the source and compiles nothing

git archive "$release" | tar -x -C "$old"
(cd "$old" && "$apidiff" -w api "$package")
"$apidiff" -incompatible "$old/api" "$package" >"$old/changes"

awk '
	FILENAME == "CHANGELOG.md" {
		if (/^#/) inside = $0 == "### Upgrade steps"
		if (inside) steps = steps $0
		next
	}

	# MaxOp is defined as the highest operation number, so it can grow but not shrink.
	/^- MaxOp: value changed from [0-9]+ to [0-9]+$/ && $8 > $6 { next }

	# No program can name an internal package, so its types can move to another internal package.
	NF == 7 && $3 == "changed" {
		before = $5
		after = $7
		if (sub(/\/internal\/[^.]*/, "", before) && sub(/\/internal\/[^.]*/, "", after) && before == after) next
	}

	{ name = "`" substr($2, 1, length($2) - 1) "`" }
	!index(steps, name) { print $0 "; restore it, or name " name " in the upgrade steps of CHANGELOG.md"; failed = 1 }
	END { exit failed }
' CHANGELOG.md "$old/changes" >&2
