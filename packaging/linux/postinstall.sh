#!/bin/sh
# Creates the user and an initial configuration if they are missing, and schedules a rolling restart
# of a running node. It never starts a node, because a node that is meant to join a cluster must not
# bootstrap a new one.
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

# put FILE atomically writes standard input to FILE, readable only by root and the node.
put() {
	(umask 027 && cat >"$1.new") && chgrp mcpraft "$1.new" && mv "$1.new" "$1" && return
	rm -f "$1.new"
	return 1
}

# The package does not own the configuration file, so upgrades never prompt about local changes.
add_config() {
	[ ! -e $config ] || return 0
	[ -d /etc/mcpraft ] || install -d -g mcpraft -m 0750 /etc/mcpraft
	[ -e $token ] || od -An -N32 -tx1 /dev/urandom | tr -d ' \n' | put $token
	put $config </usr/share/mcpraft/mcpraft.yaml
	say "$config configures a single node. To start the node and connect to it:"
	echo "    sudo $1"
	echo "    sudo cat $token | mcpraft context add local --addr 127.0.0.1:7441 --token-file -"
	say "to run a cluster, first edit the file as its comments describe."
}

may_restart() {
	if grep -qsiE "^RESTART=[\"']?(no|false|0)" /etc/default/mcpraft; then
		say "the node is still running the previous binary (RESTART=no in /etc/default/mcpraft). To restart it: $1"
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
			say "your custom unit is still in effect and does not start this package's binary. To switch to the packaged unit:"
			echo "    sudo mv $(unit FragmentPath) /etc/mcpraft/former.service"
			echo "    sudo systemctl reenable mcpraft"
			! systemctl is-active --quiet mcpraft.service || echo "    sudo systemctl start mcpraft-restart"
			say "then remove the old binary, and reapply your changes to the unit with: systemctl edit mcpraft"
			;;
		*) say "the node was not restarted, because a drop-in starts a binary from outside this package. To see it: systemctl cat mcpraft" ;;
		esac
		return
	fi
	systemctl is-active --quiet mcpraft.service && may_restart "systemctl start mcpraft-restart" || return 0
	systemctl restart --no-block mcpraft-restart.service
	say "the node will restart once all other nodes are available. To see progress: systemctl status mcpraft-restart"
}

restart_by_openrc() {
	restart="mcpraft cluster in-turn -- rc-service mcpraft restart"
	rc-service --quiet mcpraft status 2>/dev/null && may_restart "$restart" || return 0
	setsid sh -c "$restart" </dev/null >>/var/log/mcpraft-restart.log 2>&1 &
	say "the node will restart once all other nodes are available. Progress is logged to /var/log/mcpraft-restart.log."
}

case $1 in abort-*) exit 0 ;; esac # dpkg has rolled back

add_user
if [ -f /etc/init.d/mcpraft ] && command -v rc-service >/dev/null; then
	add_config "rc-update add mcpraft && sudo rc-service mcpraft start"
	restart_by_openrc
else
	add_config "systemctl enable --now mcpraft"
	[ ! -d /run/systemd/system ] || restart_by_systemd
fi
