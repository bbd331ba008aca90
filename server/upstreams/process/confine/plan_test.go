package confine

import (
	"strings"
	"testing"
)

func TestAPolicyIsNeverWeakenedSilently(t *testing.T) {
	var (
		none         = Support{Problem: "no Landlock"}
		old          = Support{ABI: 4}
		noNamespaces = Support{ABI: 6, NamespaceProblem: "no namespaces"}
		full         = Support{ABI: 6}
	)
	for _, c := range []struct {
		support         Support
		policy          Policy
		level, enforced Level
		reason          string // in the error if level is "", and otherwise in the detail
	}{
		{full, Policy{Level: Shield}, Shield, Shield, ""},
		{full, Policy{Level: Strict, Network: Proxied}, Strict, Strict, ""},
		{full, Policy{Level: Strict, Network: Observed}, Strict, Shield, "observe"},
		{none, Policy{Level: Shield, Optional: true}, Off, Off, "no Landlock"},
		{none, Policy{Level: Shield, Optional: true, Exempt: true}, Off, "", "no Landlock"},
		{none, Policy{Level: Shield, Exempt: true}, "", "", "no Landlock"},
		{none, Policy{Level: Shield}, "", "", "no Landlock"},
		{none, Policy{Level: Strict, AllowPartial: true}, "", "", "no Landlock"},
		{old, Policy{Level: Shield, Optional: true}, Shield, Shield, "signal"},
		{old, Policy{Level: Shield}, Shield, Shield, "signal"},
		{old, Policy{Level: Strict, Network: Proxied}, Strict, Strict, "signal"},
		{old, Policy{Level: Strict, AllowPartial: true, RequireSignalScoping: true}, "", "", "require_signal_scoping"},
		{none, Policy{Level: Shield, Optional: true, RequireSignalScoping: true}, "", "", "no Landlock"},
		{full, Policy{Level: Shield, RequireSignalScoping: true}, Shield, Shield, ""},
		{none, Policy{Level: Strict, Untrusted: true}, "", "", "that packages need: no Landlock"},
		{Support{ABI: 2, NamespaceProblem: "no namespaces"}, Policy{Level: Strict, Untrusted: true}, "", "", "use a fixed command"},
		{Support{ABI: 2}, Policy{Level: Strict, Ports: []uint16{5432}}, "", "", "Linux 6.7"},
		{full, Policy{Level: Strict, Ports: []uint16{5432}}, Strict, Strict, ""},
		{full, Policy{Level: Strict, Ports: []uint16{5432}, Network: Proxied}, "", "", "sandbox.ports rules out"},
		{noNamespaces, Policy{Level: Strict}, Strict, Strict, ""},
		{noNamespaces, Policy{Level: Strict, Network: Proxied}, "", "", "no namespaces"},
		{noNamespaces, Policy{Level: Strict, Network: Proxied, AllowPartial: true}, Strict, Shield, "port number on any host"},
	} {
		plan, err := c.support.plan(&c.policy)
		reason := plan.Detail()
		if err != nil {
			reason = err.Error()
		}
		if plan.Level != c.level || plan.Enforced != c.enforced || (err != nil) != (c.level == "") || !strings.Contains(reason, c.reason) || (reason == "") != (c.reason == "") {
			t.Errorf("%+v on %+v: got %q, enforcing %q: %s", c.policy, c.support, plan.Level, plan.Enforced, reason)
		}
	}
}
