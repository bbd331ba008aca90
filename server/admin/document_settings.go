package admin

import (
	"cmp"
	"context"
	"slices"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/shell"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

func firewallKind() *kind {
	return singleton(&kind{
		ops: adminapi.ObjectOps{Put: adminapi.OpPutFirewall, Show: adminapi.OpFirewall},
		check: func(d *document) error {
			_, err := d.spec.(*adminapi.FirewallSpec).Record()
			return err
		},
		put: func(p *planner, d *document, old *stored) error {
			r := &adminapi.PutFirewallRequest{WriteOptions: old.ifMatch()}
			r.FirewallSpec, r.Force = *d.spec.(*adminapi.FirewallSpec), p.spec.Force || p.directory != nil
			return p.run(adminapi.OpPutFirewall, r)
		},
	}, (*fsm.View).Firewall, func(f *record.Firewall) (any, uint64) { return adminapi.FirewallOf(f).FirewallSpec, f.Revision })
}

func auditKind() *kind {
	return singleton(&kind{
		ops: adminapi.ObjectOps{Put: adminapi.OpPutAuditSettings, Show: adminapi.OpAuditSettings},
		check: func(d *document) error {
			_, err := auditRecord(d.spec.(*adminapi.AuditSettings), offlineSubject, offlinePattern)
			return err
		},
		put: func(p *planner, d *document, old *stored) error {
			return p.run(adminapi.OpPutAuditSettings, &adminapi.PutAuditSettingsRequest{WriteOptions: old.ifMatch(), AuditSettings: *d.spec.(*adminapi.AuditSettings)})
		},
	}, (*fsm.View).AuditSettings, func(s *record.AuditSettings) (any, uint64) { return adminapi.AuditSettingsOf(s), s.Revision })
}

func sessionsKind() *kind {
	withDefaults := func(d *document) adminapi.SessionSettings {
		s, defaults := *d.spec.(*adminapi.SessionSettings), adminapi.SessionSettingsOf(new(record.DefaultSessionSettings()))
		s.TTL, s.CleanupInterval = cmp.Or(s.TTL, defaults.TTL), cmp.Or(s.CleanupInterval, defaults.CleanupInterval)
		s.TombstoneTTL, s.MaxTotal = cmp.Or(s.TombstoneTTL, defaults.TombstoneTTL), cmp.Or(s.MaxTotal, defaults.MaxTotal)
		s.MaxPerPrincipal = cmp.Or(s.MaxPerPrincipal, min(record.SessionsPerPrincipal, s.MaxTotal))
		s.Backend = cmp.Or(s.Backend, record.BackendReplicated.String())
		return s
	}
	return singleton(&kind{
		ops: adminapi.ObjectOps{Put: adminapi.OpPutSessionSettings, Show: adminapi.OpSessionSettings},
		check: func(d *document) error {
			s := withDefaults(d)
			_, err := record.ParseBackend(s.Backend)
			return cmp.Or(err, new(sessionSettingsRecord(&s, 0)).Validate())
		},
		put: func(p *planner, d *document, _ *stored) error {
			return p.run(adminapi.OpPutSessionSettings, &adminapi.PutSessionSettingsRequest{SessionSettings: withDefaults(d)})
		},
	}, (*fsm.View).SessionSettings, func(s *record.SessionSettings) (any, uint64) { return adminapi.SessionSettingsOf(s), 0 })
}

// hiddenToolsKind declares the rules as one object, because their order matters. Replacing them
// therefore needs the permission on all tools.
func hiddenToolsKind() *kind {
	return singleton(&kind{
		ops: adminapi.ObjectOps{Put: adminapi.OpHideTools, Show: adminapi.OpTools},
		pattern: func(string) record.Pattern {
			return record.Pattern{What: record.PatternTool, Server: record.AnyServer, Prefix: true}
		},
		check:   resolveHidingRules,
		resolve: func(_ *planner, d *document) error { return resolveHidingRules(d) },
		put:     putHiddenToolsDocument,
	}, (*fsm.View).HiddenTools, func(h *record.HiddenTools) (any, uint64) {
		spec := adminapi.HiddenToolsDocument{Rules: []adminapi.HidingRule{}}
		for _, r := range h.Rules {
			spec.Rules = append(spec.Rules, adminapi.HidingRule{Of: r.Of, Show: r.Shown})
		}
		return spec, h.Revision
	})
}

func resolveHidingRules(d *document) error {
	d.restricts = nil
	return each("rules", d.spec.(*adminapi.HiddenToolsDocument).Rules, func(_ string, r *adminapi.HidingRule) error {
		of, err := emptyEdition().Pattern(r.Of)
		if err != nil {
			return err
		}
		if r.Of = of.String(); !r.Show {
			r.Of = of.Restricting().String()
			d.restricts = append(d.restricts, r.Of)
		}
		return record.ValidToolPatterns([]string{r.Of})
	})
}

// putHiddenToolsDocument replaces the rules. Tools that a command has hidden stay hidden, unless the
// document has a rule with the same pattern.
func putHiddenToolsDocument(p *planner, d *document, old *stored) error {
	declared := d.spec.(*adminapi.HiddenToolsDocument).Rules
	return p.runWith(adminapi.OpHideTools, new(adminapi.HideToolsRequest), func(ctx context.Context, c *call) error {
		if err := c.checkAllowed(c.route.op.Name, d.kind.pattern("")); err != nil {
			return err
		}
		var rules []record.HidingRule
		for _, r := range declared {
			rules = append(rules, record.HidingRule{Of: r.Of, Shown: r.Show})
		}
		for _, r := range recordOf[record.HiddenTools](old).Rules {
			named := slices.ContainsFunc(declared, func(other adminapi.HidingRule) bool { return other.Of == r.Of })
			if !r.Shown && !named && !slices.Contains(p.owners[d.id()].Restricts, r.Of) {
				rules = append(rules, record.HidingRule{Of: r.Of})
				p.warn("%s stays hidden, because a command hid it; to show it, run: mcpraft tools unhide %s", r.Of, shell.Quote(r.Of))
			}
		}
		var hidden record.HiddenTools
		if err := hidden.Add(rules...); err != nil {
			return err
		}
		_, _, err := p.api.write(ctx, c, adminapi.WriteOptions{}, nil, &fsm.PutHiddenTools{Rules: hidden.Rules, IfRevision: old.revision})
		return err
	})
}
