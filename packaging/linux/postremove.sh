#!/bin/sh
# A purge removes the files that the package created. It never removes the data, the keys that
# decrypt it, or the user that owns it.
set -e

case $1 in
remove | 0) [ ! -d /run/systemd/system ] || systemctl daemon-reload ;;
purge)
	rm -rf /etc/mcpraft/mcpraft.yaml /etc/mcpraft/token /var/cache/mcpraft
	rm -f /etc/systemd/system/mcpraft.service.d/00-mcpraft-packages.conf # from mcpraft setup --bundle
	rmdir /etc/systemd/system/mcpraft.service.d 2>/dev/null || true
	for dir in /etc/mcpraft /var/lib/mcpraft; do
		[ ! -d $dir ] || rmdir $dir 2>/dev/null || echo "mcpraft: $dir was not removed. Delete it if you no longer need its data and keys."
	done
	;;
esac
