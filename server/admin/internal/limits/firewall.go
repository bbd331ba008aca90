package limits

import (
	"context"
	"net/netip"
	"strconv"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/admin/internal/objects"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/policy/firewall"
)

func showFirewall(ctx context.Context, c *operation.Call, r *adminapi.FirewallRequest) (adminapi.Firewall, adminapi.Info, error) {
	list, info, err := firewallRecord(ctx, c, r.ReadOptions)
	info.Revision = list.Revision
	return adminapi.FirewallOf(&list), info, err
}

func firewallRecord(ctx context.Context, c *operation.Call, o adminapi.ReadOptions) (record.Firewall, adminapi.Info, error) {
	view, info, err := c.View(ctx, o, adminapi.Linearizable)
	if err != nil {
		return record.Firewall{}, info, err
	}
	defer view.Close()
	list, err := view.Firewall(0)
	return list, info, err
}

// storedFirewall returns the body that a patch of the firewall changes.
func storedFirewall(view *fsm.View, _ operation.Request) (any, uint64, error) {
	list, err := view.Firewall(0)
	if err != nil {
		return nil, 0, err
	}
	return adminapi.FirewallOf(&list).FirewallSpec, list.Revision, nil
}

func (h *Handlers) putFirewall(ctx context.Context, c *operation.Call, r *adminapi.PutFirewallRequest) (adminapi.Receipt, adminapi.Info, error) {
	list, err := r.Record()
	if err != nil {
		return adminapi.Receipt{}, adminapi.Info{}, err
	}
	if !r.Force {
		if err := h.Firewall.Ports().ShutsOut(&list, c.Way); err != nil {
			return adminapi.Receipt{}, adminapi.Info{}, err
		}
	}
	if err := h.Firewall.Enforceable(ctx, &list); err != nil {
		return adminapi.Receipt{}, adminapi.Info{}, err
	}
	return c.Write(ctx, r.WriteOptions, r, &fsm.PutFirewall{Firewall: list, IfRevision: r.IfMatch})
}

func (h *Handlers) testFirewall(ctx context.Context, c *operation.Call, r *adminapi.TestFirewallRequest) (adminapi.FirewallVerdict, adminapi.Info, error) {
	p, err := h.packetOf(&r.FirewallTest)
	if err != nil {
		return adminapi.FirewallVerdict{}, adminapi.Info{}, err
	}
	list, info, err := firewallRecord(ctx, c, r.ReadOptions)
	if err != nil {
		return adminapi.FirewallVerdict{}, info, err
	}
	rules, err := firewall.Compile(&list, h.Firewall.Ports())
	if err != nil {
		return adminapi.FirewallVerdict{}, info, err
	}
	v := rules.Judge(p)
	verdict := adminapi.FirewallVerdict{Action: adminapi.Allow, Rule: v.Rule, Reason: rules.Reason(p, v)}
	if v.Deny {
		verdict.Action = adminapi.Deny
	}
	return verdict, info, nil
}

// packetOf parses the connection that a firewall test describes.
func (h *Handlers) packetOf(t *adminapi.FirewallTest) (p firewall.Packet, err error) {
	if p.Protocol = t.Protocol; p.Protocol == "" {
		p.Protocol = record.ProtocolTCP
	}
	if p.From, err = addressOf("from", t.From); err != nil {
		return p, err
	}
	if t.To != "" {
		if p.To, err = addressOf("to", t.To); err != nil {
			return p, err
		}
	}
	ports := h.Firewall.Ports()
	switch port := t.Port; {
	case p.Protocol != record.ProtocolTCP && p.Protocol != record.ProtocolUDP && p.Protocol != record.ProtocolICMP:
		return p, fault.InvalidValue("protocol", "%.40q: must be tcp, udp or icmp", t.Protocol)
	case p.Protocol == record.ProtocolICMP && port != "":
		return p, fault.InvalidField("port", "icmp has no ports")
	case p.Protocol == record.ProtocolICMP:
	case p.Protocol == record.ProtocolTCP && (port == "" || port == record.PortMCP):
		p.Port = ports.MCP
	case p.Protocol == record.ProtocolTCP && port == record.PortAdmin:
		p.Port = ports.Admin
	default:
		n, err := strconv.ParseUint(port, 10, 16)
		if err != nil || n == 0 {
			return p, fault.InvalidValue("port", "%.40q: must be a number from 1 to 65535%s", port, map[bool]string{true: ", mcp or admin"}[p.Protocol == record.ProtocolTCP])
		}
		p.Port = uint16(n)
	}
	return p, nil
}

func addressOf(field, text string) (netip.Addr, error) {
	a, err := netip.ParseAddr(text)
	if err != nil {
		return a, fault.InvalidValue(field, "%.80q: must be an IP address, such as 10.1.2.3", text)
	}
	return a.Unmap().WithZone(""), nil
}

func firewallKind() *objects.Kind {
	return objects.Singleton(&objects.Kind{
		Ops: adminapi.ObjectOps{Put: adminapi.OpPutFirewall, Show: adminapi.OpFirewall},
		Check: func(d *objects.Document) error {
			_, err := d.Value.(*adminapi.FirewallSpec).Record()
			return err
		},
		Put: func(p *objects.Planner, d *objects.Document, old *objects.Stored) error {
			r := &adminapi.PutFirewallRequest{WriteOptions: old.IfMatch()}
			r.FirewallSpec, r.Force = *d.Value.(*adminapi.FirewallSpec), p.Spec.Force || p.Directory != nil
			return p.Run(adminapi.OpPutFirewall, r)
		},
	}, (*fsm.View).Firewall, func(f *record.Firewall) (any, uint64) { return adminapi.FirewallOf(f).FirewallSpec, f.Revision })
}
