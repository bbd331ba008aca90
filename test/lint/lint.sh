#!/usr/bin/env bash
# Lints what is new since a commit, including tests and uncommitted work: the new lines of Go files, and
# the new JavaScript, Python and shell files. Run it with: make lint
set -euo pipefail
base=${1:?usage: test/lint/lint.sh COMMIT}
: "${GOLANGCI_LINT:?}" "${ESLINT:?}" "${RUFF:?}"
config=$(dirname "$0")

if ! git cat-file -e "$base^{commit}" 2>/dev/null; then
	echo "cannot find the new code: commit $base is not in this clone; run: git fetch --unshallow" >&2
	exit 1
fi

# Other projects wrote these files, or a release stored them.
foreign=(':!server/admin/console/web/vendor' ':(exclude,glob)test/e2e/testdata/[0-9a-f][0-9a-f][0-9a-f]*/**')

# files_since prints the untracked files, and the files whose status since the base is one of the letters $1.
files_since() {
	git -c core.quotePath=false diff --name-only --find-renames --diff-filter="$1" "$base" -- . "${foreign[@]}"
	git -c core.quotePath=false ls-files --others --exclude-standard -- . "${foreign[@]}"
}

# module_of prints the directory of the Go module that contains the file $1.
module_of() {
	local dir
	dir=$(dirname "$1")
	until [[ -f $dir/go.mod ]]; do
		dir=$(dirname "$dir")
	done
	echo "$dir"
}

# build_of prints the setting with which the Go file $1 is compiled.
build_of() {
	if grep -qE '^//go:build (.*[ (])?failpoint' "$1"; then
		echo failpoint
	elif [[ $1 =~ _darwin(_test)?\.go$ ]] || grep -qE '^//go:build (.*[ (])?(darwin|!linux)' "$1"; then
		echo darwin
	else
		echo default
	fi
}

# lint_go lints the packages $3... of the module in the directory $1, with the build $2.
lint_go() (
	cd "$1"
	build=$2
	shift 2
	flags=(--show-stats=false)
	case $build in
	failpoint) flags+=(--build-tags=failpoint) ;;
	darwin) export GOOS=darwin ;;
	esac
	status=0
	"$GOLANGCI_LINT" run "${flags[@]}" --new-from-rev="$base" "$@" || status=1
	# A new line can leave an old function without a caller.
	if [[ $build == default ]]; then
		"$GOLANGCI_LINT" run "${flags[@]}" --enable-only=unused "$@" || status=1
	fi
	exit "$status"
)

changed=$(files_since AMR)
added=$(files_since A)

# Each line has a module, a build and a package.
packages=$(
	while read -r file; do
		if [[ $file == *.go && $file != */testdata/* ]]; then
			echo "$(module_of "$file") $(build_of "$file") $PWD/$(dirname "$file")"
		fi
	done <<<"$changed" | LC_ALL=C sort -u
)

javascript=() python=() shell=()
while read -r file; do
	if [[ $file =~ \.[cm]?js$ ]]; then
		javascript+=("$file")
	elif [[ $file == *.py ]]; then
		python+=("$file")
	elif [[ $file =~ \.(ba)?sh$ ]]; then
		shell+=("$file")
	elif [[ -f $file ]] && head -n 1 "$file" | grep -qaE '^#!.*[/ ](ba)?sh\b'; then
		shell+=("$file")
	fi
done <<<"$added"

status=0
if ((${#javascript[@]})); then
	"$ESLINT" --config "$config/eslint.config.mjs" --max-warnings 0 "${javascript[@]}" || status=1
fi
if ((${#python[@]})); then
	"$RUFF" check --no-cache --config "$config/ruff.toml" "${python[@]}" || status=1
fi
if ((${#shell[@]})); then
	shellcheck "${shell[@]}" || status=1
fi
while read -r module build; do
	if [[ -n $module ]]; then
		mapfile -t dirs < <(sed -n "s|^$module $build ||p" <<<"$packages")
		lint_go "$module" "$build" "${dirs[@]}" || status=1
	fi
done < <(cut -d ' ' -f 1,2 <<<"$packages" | uniq)
exit "$status"
