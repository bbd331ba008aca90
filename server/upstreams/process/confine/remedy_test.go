package confine

import (
	"os"
	"strings"
	"testing"
	"testing/fstest"
)

// hostWith returns a host with the given files and variables, which have names in upper case.
func hostWith(facts map[string]string) host {
	files := make(fstest.MapFS)
	for name, content := range facts {
		files[name] = &fstest.MapFile{Data: []byte(content + "\n")}
	}
	return host{files: files, getenv: func(name string) string { return facts[name] }}
}

func TestTheRemedyFitsTheMachine(t *testing.T) {
	const (
		status   = "proc/self/status"
		filtered = "Name:\tmcpraft\nSeccomp:\t2"
		ubuntu   = "proc/sys/kernel/apparmor_restrict_unprivileged_userns"
		profile  = "proc/self/attr/current"
	)
	for _, c := range []struct {
		facts map[string]string
		want  []string
	}{
		{map[string]string{status: filtered, "INVOCATION_ID": "1"}, []string{unitRemedy}},
		{map[string]string{status: filtered, "INVOCATION_ID": "1", ubuntu: "1", profile: "unconfined"}, []string{appArmorRemedy, unitRemedy}},
		{map[string]string{status: filtered, "INVOCATION_ID": "1", ubuntu: "1", profile: "mcpraft (unconfined)"}, []string{unitRemedy}},
		{map[string]string{"INVOCATION_ID": "1", ubuntu: "1", profile: "unconfined"}, []string{appArmorRemedy}},
		{map[string]string{status: filtered, "KUBERNETES_SERVICE_HOST": "10.0.0.1"}, []string{kubernetesRemedy}},
		{map[string]string{status: filtered, ".dockerenv": ""}, []string{containerRemedy}},
		{map[string]string{"proc/sys/kernel/unprivileged_userns_clone": "0"}, []string{"set the sysctl kernel.unprivileged_userns_clone=1 and restart the node"}},
		{nil, []string{unknownRemedy}},
	} {
		if got := hostWith(c.facts).remedy(); got != joinRemedies(c.want) {
			t.Errorf("with %q, the remedy is: %s", c.facts, got)
		}
	}
}

// setting returns the values of a key in a sample for systemd.
func setting(t *testing.T, sample, key string) string {
	text, err := os.ReadFile("../../../../docs/samples/" + sample)
	if err != nil {
		t.Fatal(err)
	}
	var values []string
	for line := range strings.Lines(string(text)) {
		if value, ok := strings.CutPrefix(line, key+"="); ok {
			values = append(values, strings.TrimSpace(value))
		}
	}
	return strings.Join(values, " ")
}

func TestAUnitLimitsWhatAShellCanEnforce(t *testing.T) {
	sample := func(name string) Unit {
		return Unit{RestrictNamespaces: setting(t, name, "RestrictNamespaces"), SystemCallFilter: setting(t, name, "SystemCallFilter")}
	}
	shipped := sample("mcpraft.service")
	dropIn := sample("mcpraft-packages.conf")
	if !strings.HasSuffix(dropIn.SystemCallFilter, shipped.SystemCallFilter) {
		t.Errorf("the drop-in does not repeat the unit's filter: %s", dropIn.SystemCallFilter)
	}
	hardened := hostWith(map[string]string{"proc/sys/kernel/unprivileged_userns_clone": "0"})
	for _, c := range []struct {
		unit        Unit
		host        host
		gap, remedy string
	}{
		{shipped, hostWith(nil), "cannot listen", unitRemedy},
		{dropIn, hostWith(nil), "", ""},
		{dropIn, hardened, "cannot listen", "sysctl"},
		{Unit{RestrictNamespaces: "net user", SystemCallFilter: shipped.SystemCallFilter}, hostWith(nil), "Unix sockets", unitRemedy},
		{Unit{RestrictNamespaces: "no", SystemCallFilter: "~mount reboot"}, hostWith(nil), "Unix sockets", unitRemedy},
		{Unit{RestrictNamespaces: "no"}, hostWith(nil), "", ""},
	} {
		s := c.unit.limit(Support{ABI: abiScopes}, c.host)
		gap := s.PackageGap()
		if !strings.Contains(gap, c.gap) || (gap == "") != (c.gap == "") || !strings.Contains(s.Remedy, c.remedy) {
			t.Errorf("under %+v: %s; %s", c.unit, gap, s.Remedy)
		}
	}
}

func TestAMissingNamespaceIsReportedWithItsRemedy(t *testing.T) {
	for _, c := range []struct {
		abi    int
		policy Policy
	}{
		{abiMin, Policy{Level: Strict, Untrusted: true}},
		{abiMin, Policy{Level: Strict, Network: Proxied}},
		{abiScopes, Policy{Level: Strict, Network: Proxied}},
	} {
		_, err := Support{ABI: c.abi, NamespaceProblem: "no namespaces", Remedy: unitRemedy}.plan(&c.policy)
		if err == nil || !strings.Contains(err.Error(), unitRemedy) {
			t.Errorf("%+v at ABI %d: %v", c.policy, c.abi, err)
		}
	}
}
