#!/bin/sh
# Rejects a release that cannot serve at the current cluster version. Otherwise the node would fail,
# possibly not until its next crash. If the node cannot be queried, the install proceeds.
set -e

supports=@SUPPORTS@ # the highest cluster version of this package's binary
requires=@REQUIRES@ # the lowest

[ "$1" != abort-upgrade ] || exit 0
[ -f /etc/mcpraft/mcpraft.yaml ] || exit 0

# If in-turn declines the restart, its error states the version.
at=$(grep '^MCPRAFT_' /etc/default/mcpraft 2>/dev/null |
	xargs sh -c 'exec env "$@" mcpraft cluster in-turn --dry-run --timeout 2s -o json' - 2>&1 |
	sed -n -e 's/.*"cluster_version": *\([0-9]*\).*/\1/p' -e 's/.*the cluster is at version \([0-9]*\).*/\1/p' | head -n 1)
if [ "${at:-0}" -gt $supports ]; then
	echo "mcpraft: the cluster is at version $at, and this package supports up to $supports: the node would not start with it." >&2
	echo "mcpraft: nothing was changed. Install a later release, or restore a backup from before the upgrade into a new cluster." >&2
	exit 1
fi
if [ "${at:-$requires}" -lt $requires ]; then
	echo "mcpraft: the cluster is at version $at, and this package needs version $requires: the node would not serve with it." >&2
	echo "mcpraft: nothing was changed. Either upgrade the nodes to release 0.$requires first, one at a time, and end any version hold (mcpraft cluster version raise)," >&2
	echo "mcpraft: or stop all nodes, install this package on each, and start them." >&2
	exit 1
fi
