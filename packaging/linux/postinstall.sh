#!/bin/sh
# Makes the user and a first configuration where there are none, and restarts a node that runs, in turn. It starts
# none: a node that is meant for a cluster must not begin one alone.
set -e

config=/etc/mcpraft/mcpraft.yaml
token=/etc/mcpraft/token

say() { echo "mcpraft: $*"; }

add_user() {
	if command -v useradd >/dev/null; then
		getent group mcpraft >/dev/null || groupadd --system mcpraft
		getent passwd mcpraft >/dev/null ||
			useradd --system --gid mcpraft --home-dir /var/cache/mcpraft --no-create-home --shell /usr/sbin/nologin mcpraft
		return
	fi
	getent group mcpraft >/dev/null || busybox addgroup -S mcpraft
	getent passwd mcpraft >/dev/null || busybox adduser -S -D -H -G mcpraft -h /var/cache/mcpraft -s /sbin/nologin mcpraft
}

# put FILE writes standard input there, whole or not at all, for root and the node to read.
put() {
	(umask 027 && cat >"$1.new") && chgrp mcpraft "$1.new" && mv "$1.new" "$1" && return
	rm -f "$1.new"
	return 1
}

# The configuration is no file of the package: everybody changes it, and no upgrade is to ask about it.
add_config() {
	[ ! -e $config ] || return 0
	[ -d /etc/mcpraft ] || install -d -g mcpraft -m 0750 /etc/mcpraft
	[ -e $token ] || od -An -N32 -tx1 /dev/urandom | tr -d ' \n' | put $token
	put $config </usr/share/mcpraft/mcpraft.yaml
	say "$config is that of one node alone. To start it and to talk to it:"
	echo "    sudo $1"
	echo "    sudo cat $token | mcpraft context add local --addr 127.0.0.1:7441 --token-file -"
	say "for a cluster, change the file first: it says how."
}

may_restart() {
	if grep -qsiE "^RESTART=[\"']?(no|false|0)" /etc/default/mcpraft; then
		say "the node runs what it ran before (RESTART=no in /etc/default/mcpraft). To restart it: $1"
		return 1
	fi
	! command -v policy-rc.d >/dev/null || policy-rc.d mcpraft restart || [ $? != 101 ]
}

unit() { systemctl show --property="$1" --value mcpraft.service; }

restart_by_systemd() {
	systemctl daemon-reload
	if ! unit ExecStart | grep -q 'path=/usr/bin/mcpraft '; then
		case $(unit FragmentPath) in
		/etc/*)
			[ "$(unit LoadState)" != masked ] || return 0
			say "your own unit stays in force, and does not start this package's binary. To change over:"
			echo "    sudo mv $(unit FragmentPath) /etc/mcpraft/former.service"
			echo "    sudo systemctl reenable mcpraft"
			! systemctl is-active --quiet mcpraft.service || echo "    sudo systemctl start mcpraft-restart"
			say "then remove the former binary. What you have changed in the unit belongs in: systemctl edit mcpraft"
			;;
		*) say "a drop-in starts another binary than this package's, so the node is left alone: systemctl cat mcpraft shows it." ;;
		esac
		return
	fi
	systemctl is-active --quiet mcpraft.service && may_restart "systemctl start mcpraft-restart" || return 0
	systemctl restart --no-block mcpraft-restart.service
	say "the node restarts when no other node is away; systemctl status mcpraft-restart shows how far that is."
}

restart_by_openrc() {
	restart="mcpraft cluster in-turn -- rc-service mcpraft restart"
	rc-service --quiet mcpraft status 2>/dev/null && may_restart "$restart" || return 0
	setsid sh -c "$restart" </dev/null >>/var/log/mcpraft-restart.log 2>&1 &
	say "the node restarts when no other node is away; /var/log/mcpraft-restart.log shows how far that is."
}

case $1 in abort-*) exit 0 ;; esac # dpkg has put back what was there

add_user
if [ -f /etc/init.d/mcpraft ] && command -v rc-service >/dev/null; then
	add_config "rc-update add mcpraft && sudo rc-service mcpraft start"
	restart_by_openrc
else
	add_config "systemctl enable --now mcpraft"
	[ ! -d /run/systemd/system ] || restart_by_systemd
fi
