#!/bin/sh
# A purge removes what the package has made. Data, the keys that open it and the user who owns it are never removed.
set -e

case $1 in
remove | 0) [ ! -d /run/systemd/system ] || systemctl daemon-reload ;;
purge)
	rm -rf /etc/mcpraft/mcpraft.yaml /etc/mcpraft/token /var/cache/mcpraft
	for dir in /etc/mcpraft /var/lib/mcpraft; do
		[ ! -d $dir ] || rmdir $dir 2>/dev/null || echo "mcpraft: $dir is kept; remove it if its data and keys are not needed any more."
	done
	;;
esac
