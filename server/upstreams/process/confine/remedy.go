package confine

import (
	"cmp"
	"io/fs"
	"os"
	"slices"
	"strings"
)

// The settings that let a node create namespaces.
const (
	unitRemedy       = "add the systemd drop-in mcpraft-packages.conf and restart the node, as mcpraft setup --bundle does for a runner"
	appArmorRemedy   = "load the AppArmor profile mcpraft.apparmor and restart the node"
	kubernetesRemedy = "set seccompProfile and appArmorProfile in the pod's security context"
	containerRemedy  = "run the container with --security-opt seccomp=unconfined --security-opt apparmor=unconfined"
	unknownRemedy    = "allow user, network and mount namespaces"

	remedyGuide = " (see docs/guides/sandbox.md#namespaces)"
)

// mountCalls lists the system calls with which the launcher builds a private root.
var mountCalls = []string{"mount", "mount_setattr", "umount2", "pivot_root"}

// A host is the environment of this process.
type host struct {
	files  fs.FS // the root directory
	getenv func(string) string
}

func thisHost() host { return host{files: os.DirFS("/"), getenv: os.Getenv} }

// read returns the content of a file without surrounding white space, or "" if it cannot be read.
func (h host) read(name string) string {
	content, _ := fs.ReadFile(h.files, name)
	return strings.TrimSpace(string(content))
}

func (h host) has(name string) bool {
	_, err := fs.Stat(h.files, name)
	return err == nil
}

// remedy returns the settings that would allow namespaces to this process, which cannot create them.
func (h host) remedy() string {
	remedies := h.kernelRemedies()
	filtered := strings.Contains(h.read("proc/self/status"), "\nSeccomp:\t2")
	switch {
	case h.getenv("KUBERNETES_SERVICE_HOST") != "":
		remedies = append(remedies, kubernetesRemedy)
	case filtered && h.getenv("INVOCATION_ID") != "":
		remedies = append(remedies, unitRemedy)
	case h.has(".dockerenv") || h.has("run/.containerenv"):
		remedies = append(remedies, containerRemedy)
	}
	return joinRemedies(remedies)
}

// kernelRemedies returns the changes that the kernel needs before a user other than root can create namespaces.
func (h host) kernelRemedies() (remedies []string) {
	for _, setting := range []string{
		"user.max_user_namespaces=15000", "user.max_net_namespaces=15000", "user.max_mnt_namespaces=15000",
		"kernel.unprivileged_userns_clone=1",
	} {
		name, _, _ := strings.Cut(setting, "=")
		if h.read("proc/sys/"+strings.ReplaceAll(name, ".", "/")) == "0" {
			remedies = append(remedies, "set the sysctl "+setting+" and restart the node")
		}
	}
	restricted := h.read("proc/sys/kernel/apparmor_restrict_unprivileged_userns") == "1"
	if restricted && h.read("proc/self/attr/current") == "unconfined" {
		remedies = append(remedies, appArmorRemedy)
	}
	return remedies
}

func joinRemedies(remedies []string) string {
	return cmp.Or(strings.Join(remedies, "; if that is not enough, "), unknownRemedy) + remedyGuide
}

// A Unit holds the properties of a systemd service, as systemctl show prints them.
type Unit struct {
	RestrictNamespaces string // yes, no, or the allowed kinds
	SystemCallFilter   string // the allowed calls, or "~" and the denied calls; "" allows all
}

// Limit returns what a service without privileges can enforce under u, if a process outside u can enforce s.
func (u Unit) Limit(s Support) Support { return u.limit(s, thisHost()) }

func (u Unit) limit(s Support, h host) Support {
	if s.ABI < abiMin {
		return s
	}
	remedies := h.kernelRemedies()
	if len(remedies) > 0 {
		s.NamespaceProblem = "the kernel denies namespaces to the service's user"
	}
	switch {
	case !u.allowsNamespace("user") || !u.allowsNamespace("net"):
		s.NamespaceProblem = "the systemd unit forbids network namespaces"
		remedies = append(remedies, unitRemedy)
	case !u.allowsNamespace("mnt") || slices.ContainsFunc(mountCalls, u.deniesCall):
		s.RootProblem = "the systemd unit forbids mounts"
		remedies = append(remedies, unitRemedy)
	}
	if len(remedies) > 0 {
		s.Remedy = joinRemedies(remedies)
	}
	return s
}

func (u Unit) allowsNamespace(kind string) bool {
	return u.RestrictNamespaces == "no" || slices.Contains(strings.Fields(u.RestrictNamespaces), kind)
}

func (u Unit) deniesCall(name string) bool {
	calls, listsDenied := strings.CutPrefix(u.SystemCallFilter, "~")
	return calls != "" && slices.Contains(strings.Fields(calls), name) == listsDenied
}
