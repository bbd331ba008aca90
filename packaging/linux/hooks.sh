#!/bin/sh
# What the packages do around their files. packaging/release makes each script of each format from
# this one: it fills in the highest cluster version of the binary, and adds a call of one hook.
set -e

supports=@SUPPORTS@
config=/etc/mcpraft/mcpraft.yaml
token=/etc/mcpraft/token

say() { echo "mcpraft: $*"; }

# setting NAME is its value in /etc/default/mcpraft, which is a file of systemd's and no script.
setting() { sed -n "s/^$1=[\"']*\([^\"']*\).*/\1/p" /etc/default/mcpraft 2>/dev/null | tail -n 1; }

has_systemd() { [ -d /run/systemd/system ]; }

unit() { systemctl show --property="$1" --value mcpraft.service; }

# A unit that somebody has made by hand may start another binary.
unit_is_ours() { unit ExecStart | grep -q 'path=/usr/bin/mcpraft '; }

# A node with this binary would not start again, and would find that out at its next crash.
refuse_if_past() {
	[ -x /usr/bin/mcpraft ] && [ -f $config ] || return 0
	at=$(grep '^MCPRAFT_' /etc/default/mcpraft 2>/dev/null |
		xargs sh -c 'exec env "$@" /usr/bin/mcpraft cluster in-turn --dry-run --timeout 2s -o json' - 2>/dev/null |
		sed -n 's/.*"cluster_version": *\([0-9]*\).*/\1/p')
	[ "${at:-0}" -gt "$supports" ] || return 0
	say "the cluster is at version $at, and this package supports up to $supports: the node would not start with it." >&2
	say "nothing is changed. Install a later release, or restore a backup from before the upgrade into a new cluster." >&2
	exit 1
}

add_user() {
	if command -v useradd >/dev/null; then
		getent group mcpraft >/dev/null || groupadd --system mcpraft
		getent passwd mcpraft >/dev/null ||
			useradd --system --gid mcpraft --home-dir /var/cache/mcpraft --no-create-home --shell /usr/sbin/nologin mcpraft
		return
	fi
	getent group mcpraft >/dev/null || addgroup -S mcpraft
	getent passwd mcpraft >/dev/null || adduser -S -D -H -G mcpraft -h /var/cache/mcpraft -s /sbin/nologin mcpraft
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
	if [ "$(setting RESTART)" = no ]; then
		say "the node runs what it ran before (RESTART=no in /etc/default/mcpraft). To restart it: $1"
		return 1
	fi
	[ ! -x /usr/sbin/policy-rc.d ] || /usr/sbin/policy-rc.d mcpraft restart || [ $? != 101 ]
}

restart_in_turn() {
	has_systemd || return 0
	systemctl daemon-reload
	if ! unit_is_ours && [ -f "$(unit FragmentPath)" ]; then
		say "your own unit stays in force, and does not start this package's binary. To change over:"
		echo "    sudo rm $(unit FragmentPath) $(unit DropInPaths)"
		echo "    sudo systemctl daemon-reload && sudo systemctl reenable mcpraft && sudo systemctl start mcpraft-restart"
		say "afterwards remove the former binary. What you have changed in the unit belongs in: systemctl edit mcpraft"
		return
	fi
	systemctl is-active --quiet mcpraft.service && may_restart "systemctl start mcpraft-restart" || return 0
	systemctl restart --no-block mcpraft-restart.service
	say "the node restarts when no other node is away; systemctl status mcpraft-restart shows how far that is."
}

installed() {
	add_user
	add_config "systemctl enable --now mcpraft"
	restart_in_turn
}

stop() {
	has_systemd && unit_is_ours || return 0
	systemctl stop mcpraft-restart.service || true
	systemctl disable --now mcpraft.service || true
}

removed() { ! has_systemd || systemctl daemon-reload; }

# Data, and the keys that open it, are never removed by a package; nor is the user who owns them.
purge() {
	rm -rf $config $token /var/cache/mcpraft
	for dir in /etc/mcpraft /var/lib/mcpraft; do
		[ ! -d $dir ] || rmdir $dir 2>/dev/null || say "$dir is kept; remove it if its data and keys are not needed any more."
	done
}

deb_preinstall() { [ "$1" != upgrade ] || refuse_if_past; }
deb_postinstall() { [ "$1" != configure ] || installed; }
deb_preremove() { [ "$1" != remove ] || stop; }
deb_postremove() {
	case $1 in
	remove) removed ;;
	purge) purge ;;
	esac
}

# rpm says how many versions will be installed afterwards.
rpm_preinstall() { refuse_if_past; }
rpm_postinstall() { installed; }
rpm_preremove() { [ "$1" != 0 ] || stop; }
rpm_postremove() { removed; }

apk_preupgrade() { refuse_if_past; }
apk_postinstall() {
	add_user
	add_config "rc-update add mcpraft && sudo rc-service mcpraft start"
}
apk_postupgrade() {
	restart="mcpraft cluster in-turn -- rc-service mcpraft restart"
	rc-service --quiet mcpraft status 2>/dev/null && may_restart "$restart" || return 0
	setsid sh -c "$restart" </dev/null >>/var/log/mcpraft-restart.log 2>&1 &
	say "the node restarts when no other node is away; /var/log/mcpraft-restart.log shows how far that is."
}
apk_preremove() { rc-service --ifstarted mcpraft stop 2>/dev/null || true; }
