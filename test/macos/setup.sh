#!/bin/sh
# Runs mcpraft setup in a temporary home directory, calls a tool as Cursor would, and undoes the
# setup. It installs a real launchd agent. With --foreground, it installs none and also runs on Linux.
#
# Usage: test/macos/setup.sh [--foreground] BINARY
set -eu

fail() {
	echo "FAIL: $*" >&2
	exit 1
}

# await repeats a command until it succeeds, for about a minute.
await() {
	tries=60
	until "$@"; do
		[ $((tries -= 1)) -gt 0 ] || return 1
		sleep 1
	done
}

agent_is_loaded() { launchctl print "gui/$(id -u)/mcpraft-laptop" >/dev/null 2>&1; }

foreground=false
if [ "${1-}" = --foreground ]; then
	foreground=true
	shift
fi
{ [ $# = 1 ] && [ -x "$1" ]; } || fail "usage: $0 [--foreground] BINARY"
mcpraft=$(cd "$(dirname "$1")" && pwd)/$(basename "$1")
jq=$(command -v jq) || fail "cannot find jq"
if ! $foreground; then
	[ "$(uname)" = Darwin ] || fail "cannot install a launchd agent on this system; add --foreground"
	# The label does not depend on HOME, so the test would replace a developer's own agent.
	! agent_is_loaded || fail "cannot install the agent: mcpraft-laptop is loaded; add --foreground"
fi

# No variable may select a developer's own files or cluster.
for name in $(env | sed -nE 's/^((MCPRAFT|XDG)_[A-Za-z0-9_]*|CODEX_HOME|CLAUDE_CONFIG_DIR)=.*/\1/p'); do
	unset "$name"
done
work=$(mktemp -d "${TMPDIR:-/tmp}/mcpraft-setup.XXXXXX")
work=$(cd "$work" && pwd -P)
export HOME="$work/home"
config=$HOME/.cursor/mcp.json
state=$HOME/.local/state/mcpraft/laptop
node=

stop_node() {
	[ -n "$node" ] || return 0
	kill "$node" 2>/dev/null || true
	wait "$node" || true
	node=
}

clean_up() {
	status=$?
	stop_node
	if [ $status != 0 ]; then
		tail -n 50 "$config" "$work"/*.log "$state/node.log" >&2 2>/dev/null || true
		"$mcpraft" setup --undo --purge --yes || true
	fi
	rm -rf "$work"
	exit $status
}
trap clean_up EXIT
trap 'exit 1' INT TERM

mkdir -p "$HOME/.cursor"
cp "$(dirname "$0")/server.sh" "$HOME"
cd "$HOME"
jq -n --arg server "$HOME/server.sh" --arg jq "$jq" \
	'{mcpServers: {tiny: {command: "/bin/sh", args: [$server, $jq]}}}' >"$config"
cp "$config" "$work/original.json"

echo "== Move the server"
entry_is_moved() { jq -e '.mcpServers.tiny.args[0] == "stdio"' "$config" >/dev/null; }
if $foreground; then
	"$mcpraft" setup --yes --foreground >"$work/setup.log" 2>&1 &
	node=$!
	await entry_is_moved || true
else
	"$mcpraft" setup --yes || fail "setup exited with code $?"
	agent_is_loaded || fail "the agent is not loaded"
fi
entry_is_moved || fail "the entry does not run mcpraft stdio"

echo "== Call the tool with the entry's command"
# The positional parameters become the entry's variables, command and arguments.
eval "set -- $(jq -r '.mcpServers.tiny |
	[(.env // {} | to_entries[] | "\(.key)=\(.value)"), .command, .args[]] | @sh' "$config")"
responses=$work/responses.log
: >"$responses"
response() { jq -se "any(.id == 2 and $1)" "$responses" >/dev/null 2>&1; }
{
	echo '{"jsonrpc":"2.0","id":1,"method":"initialize","params":{"protocolVersion":"2025-06-18","capabilities":{},"clientInfo":{"name":"test","version":"1"}}}'
	echo '{"jsonrpc":"2.0","method":"notifications/initialized"}'
	echo '{"jsonrpc":"2.0","id":2,"method":"tools/call","params":{"name":"hello","arguments":{"name":"macOS"}}}'
	await response true || true # a client leaves the input open until it has the response
} | env "$@" >"$responses" || fail "the entry's command exited with code $?"
response '.result.content[0].text == "Hello, macOS"' || fail "the call did not return the tool's result"

echo "== Find the call in the audit log"
call_is_listed() { "$mcpraft" calls ls --outcome ok >"$work/calls.log" && grep hello "$work/calls.log"; }
await call_is_listed || fail "mcpraft calls ls does not show the call"

echo "== Undo the setup"
stop_node # --purge rejects a node that runs in the foreground
"$mcpraft" setup --undo --purge --yes || fail "setup --undo exited with code $?"
diff "$work/original.json" "$config" || fail "the restored file differs from the original"
[ ! -e "$state" ] || fail "$state still exists"
$foreground || ! agent_is_loaded || fail "the agent is still loaded"
echo PASS
