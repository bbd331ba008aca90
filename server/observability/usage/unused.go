package usage

import (
	"cmp"
	"context"
	"math"
	"math/big"
	"slices"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/policy/access"
	"github.com/mcpraft/mcpraft/server/upstreams/catalog"
)

const (
	doubtItems = "some calls were recorded without their item"
	doubtUsers = "some calls were recorded without their user"
)

// An unusedSearch compares the configuration with the uses in a window.
type unusedSearch struct {
	*History
	from   time.Time
	uses   uses
	last   map[record.UsageTarget]record.Day // see uses.lastUsed
	doubt  string                            // applies to every object
	report adminapi.UnusedReport
}

// A candidate is an object that could be unused.
type candidate struct {
	adminapi.UnusedItem
	created time.Time
	last    record.Day
	doubt   string // the reason why a use could be hidden, or ""
}

// Unused returns the objects without an allowed use in a window that ends now. A use on the window's
// first day counts, whatever its time.
func (h *History) Unused(ctx context.Context, window time.Duration) (_ adminapi.UnusedReport, err error) {
	s := &unusedSearch{History: h, from: h.Now.Add(-window)}
	s.uses = uses{first: record.DayOf(s.from), ids: make(map[record.UsageTarget]map[string]int), bySubject: make(map[record.Subject]*big.Int)}
	if s.report.Coverage, err = h.coverage(s.from, h.Now); err != nil {
		return s.report, err
	}
	if err := h.eachRecord(ctx, 0, math.MaxUint16, s.uses.addRecord); err != nil {
		return s.report, err
	}
	s.last, s.doubt = s.uses.lastUsed(), doubtOf(&s.report.Coverage)
	s.report.Items, s.report.Conclusive = []adminapi.UnusedItem{}, s.doubt == ""
	err = cmp.Or(s.checkServers(), s.checkTools())
	if h.SeesUsers && h.Sees(record.PatternAll, "") {
		err = cmp.Or(err, s.checkGrants(ctx), s.checkTokens())
	}
	return s.report, err
}

// begin starts the kind of the following candidates.
func (s *unusedSearch) begin(kind string) {
	s.report.Kinds = append(s.report.Kinds, adminapi.UnusedKind{Kind: kind})
}

func (s *unusedSearch) add(c candidate) {
	kind := &s.report.Kinds[len(s.report.Kinds)-1]
	kind.Total++
	c.Kind, c.LastUsed = kind.Kind, dateOf(c.last)
	switch doubt := cmp.Or(s.doubt, c.doubt); {
	case c.last >= s.uses.first:
		kind.Used++
		return
	case c.Status != "":
	case c.created.After(s.from):
		c.Status = adminapi.UseNew
	case doubt != "":
		c.Status, c.Note, s.report.Conclusive = adminapi.UseUnknown, doubt, false
		kind.Unknown++
	default:
		c.Status = adminapi.UseNone
		kind.Unused++
	}
	if len(s.report.Items) < adminapi.MaxUsageRows {
		s.report.Items = append(s.report.Items, c.UnusedItem)
	} else {
		s.report.Omitted++
	}
}

// doubtIfUsed returns doubtItems if a placeholder was used in the window. An empty server means any.
func (s *unusedSearch) doubtIfUsed(server, placeholder string) string {
	if s.last[record.UsageTarget{Server: server, Item: placeholder}] >= s.uses.first {
		return doubtItems
	}
	return ""
}

func (s *unusedSearch) checkServers() error {
	s.begin("server")
	for u, err := range s.View.Upstreams(0, "") {
		if err != nil {
			return err
		}
		if s.seesServer(u.Alias) {
			s.add(candidate{adminapi.UnusedItem{Name: u.Alias}, s.View.Date(u.Created).Time(), s.last[record.UsageTarget{Server: u.Alias}], ""})
		}
	}
	for v, err := range s.View.Virtuals(0, "") {
		if err != nil {
			return err
		}
		if s.Sees(record.PatternVirtual, v.Name) {
			item := adminapi.UnusedItem{Name: v.Name, Note: "virtual server"}
			s.add(candidate{item, s.View.Date(v.Created).Time(), s.last[record.UsageTarget{Via: v.Name}], s.doubtIfUsed("", record.UsageOther)})
		}
	}
	return nil
}

func (s *unusedSearch) checkTools() error {
	s.begin("tool")
	for listing := range s.Catalog.Shown.Slices() {
		server := listing.Alias
		if !s.seesServer(server) {
			continue
		}
		ages, err := s.View.ToolAges(0, server)
		if err != nil {
			return err
		}
		doubt := cmp.Or(s.doubtIfUsed(server, record.UsageOther), s.doubtIfUsed(server, record.UsageUnknown))
		for _, tool := range listing.Items(catalog.Tool) {
			c := candidate{adminapi.UnusedItem{Name: tool.Public}, listing.Listed, s.last[record.UsageTarget{Server: server, Item: tool.Name}], doubt}
			if day, ok := ages.Listed[toolKey(tool)]; ok && day < record.DayOf(listing.Listed) {
				c.created = (day + 1).Time()
			}
			if !tool.ReadOnly {
				c.Note = "can change data"
			}
			s.add(c)
		}
	}
	return nil
}

func (s *unusedSearch) checkGrants(ctx context.Context) error {
	s.begin("grant")
	policy, err := access.PolicyFor(s.View, record.LogTimeAt(s.Now), s.Issuers, s.Catalog.ListedName)
	if err != nil {
		return err
	}
	for g, err := range s.View.Grants(0) {
		if err = cmp.Or(err, ctx.Err()); err != nil {
			return err
		}
		if s.grantHasEnded(&g) || !s.Sees(record.PatternRole, g.Role) {
			continue
		}
		subject, _ := record.ParseSubject(g.Subject) // stored subjects are valid
		if subject.Kind == record.SubjectEmail {
			owner, err := s.View.AddressOwner(0, subject.Address())
			if err != nil {
				return err
			}
			subject = record.UserOf(owner)
		}
		s.add(s.checkGrant(policy, &g, subject))
	}
	return nil
}

func (s *unusedSearch) checkGrant(policy *access.Policy, g *record.Grant, subject record.Subject) candidate {
	c := candidate{Name: g.Role, Subject: g.Subject, created: s.View.Date(g.At).Time()}
	rights, mcpOnly := policy.OfGrant(g)
	if !mcpOnly {
		c.Status, c.Note = adminapi.UseNotEvaluated, "has admin API permissions"
		return c
	}
	if certain, possible := s.covers(rights, subject); certain {
		c.last = s.uses.first
	} else if possible {
		c.doubt = doubtItems
	} else if _, possible := s.covers(rights, record.Subject{}); possible {
		c.doubt = doubtUsers
	}
	return c
}

// covers reports whether rights allow anything that a subject has used.
func (s *unusedSearch) covers(rights *access.Rights, subject record.Subject) (certain, possible bool) {
	for target := range s.uses.of(subject) {
		if target.Item == record.UsageOther { // of any kind, and through any virtual server
			possible = true
			continue
		}
		for _, act := range actsOf(target, catalog.Hints{}) {
			p := rights.Predict(&act)
			if p.Allowed {
				return true, true
			}
			possible = possible || !p.Denied()
		}
	}
	return false, possible
}

func (s *unusedSearch) checkTokens() error {
	s.begin("token")
	for t, err := range s.View.Tokens(0, "") {
		if err != nil {
			return err
		}
		if s.hasExpired(t.Expires) || !s.Sees(record.PatternToken, t.Name) {
			continue
		}
		last, err := s.View.TokenLastUsed(0, t.Name)
		if err != nil {
			return err
		}
		var roles []string
		for _, held := range record.TokenRoles(t.Roles, t.Admin) {
			roles = append(roles, held.Role)
		}
		s.add(candidate{adminapi.UnusedItem{Name: t.Name, Note: "roles: " + strings.Join(roles, ", ")}, s.View.Date(t.Created).Time(), last, ""})
	}
	return nil
}

func (h *History) grantHasEnded(g *record.Grant) bool {
	return !slices.ContainsFunc(g.Parts(), func(part record.Grant) bool { return !h.hasExpired(part.Expires) })
}

func (h *History) hasExpired(expires record.LogTime) bool {
	return expires != 0 && expires <= record.LogTimeAt(h.Now)
}
