package dist

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
)

// The network of the machines: a bridge, at which the test has the first address.
const (
	bridge = "mcpraft-dist"
	subnet = "10.213.77."
	here   = subnet + "1"
)

// debianRoot returns a root file system with additional packages, and caches it in bin under name. It
// uses the mirrors of this machine, if this machine runs Debian.
func debianRoot(name, packages string) (string, error) {
	root := filepath.Join(repository, "bin", name)
	_, err := shell(scratch, `[ ! -d "$1" ] || exit 0; mkdir -p "$(dirname "$1")"; rm -rf "$1.new"; . /etc/os-release
		[ "$ID" = debian ] && sources=$(ls /etc/apt/sources.list /etc/apt/sources.list.d/debian.sources 2>/dev/null) || true
		[ "$ID" = debian ] || VERSION_CODENAME=stable
		mmdebstrap --quiet --variant=apt --include=systemd-sysv,dbus,curl,$2 "$VERSION_CODENAME" "$1.new" $sources
		mv "$1.new" "$1"`, root, packages)
	return root, err
}

// A machine is a Debian that systemd has booted, with the folder of all tests at /srv/test.
type machine struct {
	t          *testing.T
	name, addr string
	init       string // id of its first process
}

var machines atomic.Int32

// boot boots machines that know each other by their names.
func boot(t *testing.T, names ...string) []*machine {
	t.Helper()
	return bootImage(t, "debian", "rpm,man-db,npm,bash-completion", "--bind-ro="+repository+"/test/e2e/peers/programs/node_modules:/srv/node_modules", names...)
}

// bootImage is like boot, with the arguments of debianRoot and a mount option of systemd-nspawn.
func bootImage(t *testing.T, image, packages, mount string, names ...string) []*machine {
	t.Helper()
	root, err := debianRoot(image, packages)
	if err != nil {
		t.Fatal(err)
	}
	must(t, "", `ip link del $1 2>/dev/null || true; ip link add $1 type bridge; ip addr add $2/24 dev $1; ip link set $1 up`, bridge, here)
	t.Cleanup(func() { must(t, "", `ip link del $1`, bridge) })
	var all []*machine
	hosts := "127.0.0.1 localhost\n"
	for _, name := range names {
		m := &machine{t: t, name: name, addr: fmt.Sprint(subnet, 1+machines.Add(1))}
		all, hosts = append(all, m), hosts+m.addr+" "+name+"\n"
	}
	for _, m := range all {
		m.start(root, hosts, mount)
	}
	for _, m := range all {
		m.says("systemctl is-system-running", "running")
	}
	return all
}

// nspawn boots a machine. Without a systemd on the host, the script creates its control group. The
// default system call filter of systemd-nspawn 252 denies Landlock, which a real machine allows.
const nspawn = `
for group in /sys/fs/cgroup /sys/fs/cgroup/systemd /sys/fs/cgroup/unified; do
	[ ! -f $group/cgroup.procs ] || { mkdir -p $group/$1; echo $$ >$group/$1/cgroup.procs; }
done
exec systemd-nspawn --quiet --boot --directory root --machine $1 --register=no --keep-unit --console=passive --link-journal=no \
	--system-call-filter='landlock_create_ruleset landlock_add_rule landlock_restrict_self' \
	--resolv-conf=off --network-namespace-path=/run/netns/$1 --bind-ro="$2:/srv/test" "$3"`

func (m *machine) start(root, hosts, mount string) {
	t, dir := m.t, m.t.TempDir()
	id := "mcpraft-dist" + strings.TrimPrefix(m.addr, subnet)
	t.Cleanup(func() {
		must(t, dir, `ip netns del $1; umount root; find /sys/fs/cgroup -depth -type d -path "*/$1*" -delete`, id)
	})
	must(t, dir, `mkdir root changes work; mount -t overlay overlay -o "lowerdir=$1,upperdir=changes,workdir=work" root
		echo $2 >root/etc/hostname; printf "$3" >root/etc/hosts; : >root/etc/resolv.conf; : >root/etc/machine-id
		ip netns del $4 2>/dev/null || true; ip netns add $4; ip link add $4 type veth peer name eth0 netns $4; ip link set $4 master $5 up
		ip -n $4 addr add $6/24 dev eth0; ip -n $4 link set eth0 up; ip -n $4 link set lo up`, root, m.name, hosts, id, bridge, m.addr)
	cmd := exec.Command("sh", "-ec", nspawn, "sh", id, scratch, mount)
	var console strings.Builder
	cmd.Dir, cmd.Stdout, cmd.Stderr = dir, &console, &console
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if t.Failed() {
			journal, _ := m.try("journalctl --no-pager -n 60 -u mcpraft -u mcpraft-restart")
			t.Logf("the journal of %s:\n%s", m.name, journal)
		}
		_ = cmd.Process.Signal(syscall.SIGTERM)
		if _ = cmd.Wait(); m.init == "" {
			t.Logf("%s has not booted:\n%s", m.name, &console)
		}
	})
	eventually(t, func() (err error) {
		m.init, err = shell(dir, `pgrep -x -P $1 systemd`, fmt.Sprint(cmd.Process.Pid))
		return err
	})
}

// try runs a script there, as root. Files of the test are named by their paths outside.
func (m *machine) try(script string, args ...string) (string, error) {
	inside := []string{m.init, script}
	for _, arg := range args {
		inside = append(inside, strings.Replace(arg, scratch, "/srv/test", 1))
	}
	return shell(scratch, `init=$1 script=$2; shift 2
		exec nsenter --target $init --mount --uts --ipc --net --pid env -i HOME=/root LANG=C.UTF-8 DEBIAN_FRONTEND=noninteractive \
			PATH=/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin sh -ec "sudo() { \"\$@\"; }; $script" sh "$@"`, inside...)
}

func (m *machine) must(script string, args ...string) string {
	m.t.Helper()
	said, err := m.try(script, args...)
	if err != nil {
		m.t.Fatalf("on %s: %v", m.name, err)
	}
	return said
}

// says waits until what a script writes has all these words, whatever its exit code is.
func (m *machine) says(script string, words ...string) {
	m.t.Helper()
	eventually(m.t, func() error {
		said, _ := m.try(script)
		for _, word := range words {
			if !strings.Contains(said, word) {
				return fmt.Errorf("on %s, %s does not say %q:\n%s", m.name, script, word, said)
			}
		}
		return nil
	})
}

// follow runs the commands that a package has printed for people to run.
func (m *machine) follow(advice string) {
	m.t.Helper()
	var commands []string
	for line := range strings.Lines(advice) {
		if strings.HasPrefix(line, "    sudo ") {
			commands = append(commands, line)
		}
	}
	if len(commands) == 0 {
		m.t.Fatalf("there is nothing to follow in:\n%s", advice)
	}
	m.must(strings.Join(commands, ""))
}

// process is the id of the node's.
func (m *machine) process() string { return m.must("systemctl show -p MainPID --value mcpraft") }

const aptInstall = `apt-get install -y -qq --allow-downgrades --reinstall --no-install-recommends -o Dpkg::Use-Pty=0 "$1"`
