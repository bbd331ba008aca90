package scripttest

import (
	"encoding/json"
	"net/http"
	"net/netip"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/policy/firewall"
)

// fakeFirewall adds the routes of the firewall. Requests come from 10.1.2.3.
func (f *fakeCluster) fakeFirewall(handle func(string, bool, fakeHandler)) {
	ports := firewall.Ports{MCP: 7440, Admin: 7441, Peer: 7442}
	judge := func(from, port string) (adminapi.FirewallVerdict, error) {
		list, err := f.firewall.Record()
		if err != nil {
			return adminapi.FirewallVerdict{}, err
		}
		rules, err := firewall.Compile(&list, ports)
		if err != nil {
			return adminapi.FirewallVerdict{}, err
		}
		p := firewall.Packet{Protocol: record.ProtocolTCP, From: netip.MustParseAddr(from), Port: ports.MCP}
		if port == record.PortAdmin {
			p.Port = ports.Admin
		}
		v := rules.Judge(p)
		return adminapi.FirewallVerdict{Action: map[bool]string{true: adminapi.Deny, false: adminapi.Allow}[v.Deny], Rule: v.Rule, Reason: rules.Reason(p, v)}, nil
	}
	handle("GET /v1/firewall", false, func(*http.Request) (any, error) {
		list, err := f.firewall.Record()
		shown := adminapi.FirewallOf(&list)
		shown.Revision = f.firewall.Revision
		return shown, err
	})
	handle("PUT /v1/firewall", true, func(r *http.Request) (any, error) {
		if err := match(r, "firewall", f.firewall.Revision != 0, f.firewall.Revision); err != nil {
			return nil, err
		}
		var spec adminapi.PutFirewallSpec
		if err := json.NewDecoder(r.Body).Decode(&spec); err != nil {
			return nil, err
		}
		list, err := spec.Record()
		if err != nil {
			return nil, err
		}
		if !spec.Force {
			way := firewall.Way{From: netip.MustParseAddr("10.1.2.3"), Client: netip.MustParseAddr("10.1.2.3"), To: netip.MustParseAddrPort("10.1.0.1:7441")}
			if err := ports.ShutsOut(&list, way); err != nil {
				return nil, err
			}
		}
		f.index++
		f.firewall = adminapi.Firewall{FirewallSpec: spec.FirewallSpec, Revision: f.index}
		return f.receipt(), nil
	})
	handle("POST /v1/firewall/test", false, func(r *http.Request) (any, error) {
		var t adminapi.FirewallTest
		if err := json.NewDecoder(r.Body).Decode(&t); err != nil {
			return nil, err
		}
		return judge(t.From, t.Port)
	})
}
