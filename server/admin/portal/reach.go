package portal

import (
	"slices"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/calls/dispatch"
	"github.com/mcpraft/mcpraft/server/policy/access"
	"github.com/mcpraft/mcpraft/server/upstreams/catalog"
)

// A usable describes what a user can do at one upstream or virtual server.
type usable struct {
	title     string         // of a virtual server
	tools     []string       // as the server's own endpoint lists them
	upstreams []string       // that provide the user's items
	connect   string         // an upstream that lacks the user's account, or ""
	expires   record.LogTime // 0 if never
}

// A reach holds the servers that a user can use. It applies the same filter as the user's tool lists,
// so the portal names nothing that those lists hide.
type reach struct {
	servers map[string]*usable
	idle    map[string]bool // empty virtual servers for whose upstreams the user has a role

	caller   *exchange.Caller
	rules    *access.Policy
	catalog  *catalog.Snapshot
	expiries access.Expiries
	accounts map[string]server // by the alias of each enabled upstream that needs the user's account
}

func (v *visit) reach() (*reach, error) {
	accounts, err := v.servers("", nil)
	if err != nil {
		return nil, err
	}
	r := &reach{servers: make(map[string]*usable), caller: &v.caller, rules: v.access.Now(), accounts: make(map[string]server)}
	if r.catalog, err = v.catalog.Current(v.r.Context()); err != nil {
		return nil, err
	}
	r.expiries = r.rules.Expiries(r.caller)
	for _, account := range accounts {
		if !account.disabled && !account.Lost {
			r.accounts[account.Name] = account
		}
	}
	r.addUpstreams()
	return r, v.read(r.addVirtuals)
}

func (r *reach) addUpstreams() {
	visibility := dispatch.VisibilityOf(r.rules, r.caller, "")
	for alias := range r.accounts { // such an upstream may list nothing without an account
		if visibility.Reaches(alias) {
			r.add(alias, "", &usable{upstreams: []string{alias}})
		}
	}
	for listed := range r.catalog.Shown.Only(visibility).Slices() {
		if !listed.Empty() {
			tools := toolNames(listed.Items(catalog.Tool), func(i *catalog.Item) string { return i.Name })
			r.add(listed.Alias, "", &usable{tools: tools, upstreams: []string{listed.Alias}})
		}
	}
}

func (r *reach) addVirtuals(view *fsm.View) error {
	r.idle = make(map[string]bool)
	for virtual, err := range view.Virtuals(0, "") {
		if err != nil {
			return err
		}
		whole, ok := r.catalog.Virtual(virtual.Name)
		if !ok {
			continue
		}
		visibility := dispatch.VisibilityOf(r.rules, r.caller, virtual.Name)
		r.idle[virtual.Name] = whole.Empty() && reachesAny(visibility, &virtual)
		seen := whole.Only(visibility)
		u := &usable{title: virtual.Title, tools: toolNames(seen.Items(catalog.Tool), func(i *catalog.Item) string { return i.Public })}
		for listed := range seen.Slices() {
			if !listed.Empty() {
				u.upstreams = append(u.upstreams, listed.Alias)
			}
		}
		if visibility.Reaches("") { // a narrower role might not match any item of this virtual server
			u.upstreams = append(u.upstreams, r.awaitingAccount(visibility, &virtual)...)
		}
		if len(u.upstreams) > 0 {
			r.add(virtual.Name, virtual.Name, u)
		}
	}
	return nil
}

// reachesAny reports whether visibility includes an upstream that an item of virtual names.
func reachesAny(visibility dispatch.Visibility, virtual *record.Virtual) bool {
	return slices.ContainsFunc(virtual.Items, func(item record.VirtualItem) bool {
		of, err := record.ParsePattern(item.Of)
		return err == nil && visibility.Reaches(of.Server)
	})
}

// awaitingAccount returns the upstreams of virtual that need the user's account and list nothing yet.
func (r *reach) awaitingAccount(visibility dispatch.Visibility, virtual *record.Virtual) (aliases []string) {
	for alias := range r.accounts {
		if r.listsNothing(alias) && dispatch.Includes(virtual, alias) && visibility.Reaches(alias) {
			aliases = append(aliases, alias)
		}
	}
	slices.Sort(aliases)
	return aliases
}

func (r *reach) listsNothing(alias string) bool {
	listed, ok := r.catalog.Shown.Slice(alias)
	return !ok || listed.Empty()
}

// add completes and stores u, which has at least one upstream.
func (r *reach) add(name, via string, u *usable) {
	var ends []record.LogTime
	for _, alias := range u.upstreams {
		if account, needed := r.accounts[alias]; needed && !account.Connected {
			u.connect = alias
		}
		ends = append(ends, r.expiries.Of(alias, via))
	}
	if !slices.Contains(ends, 0) {
		u.expires = slices.Max(ends)
	}
	r.servers[name] = u
}

// unavailable reports whether the user has a role for a server that offers nothing to anybody.
func (r *reach) unavailable(name string) bool {
	if virtual, ok := r.catalog.Virtual(name); ok && !virtual.Empty() {
		return false
	}
	return r.idle[name] || r.listsNothing(name) && dispatch.VisibilityOf(r.rules, r.caller, "").Reaches(name)
}

// lacksRole reports whether the access rules leave the user without any server.
func (v *visit) lacksRole() bool {
	r, err := v.reach()
	return err == nil && len(r.servers) == 0 && !dispatch.VisibilityOf(r.rules, r.caller, "").Reaches("")
}

func toolNames(tools []*catalog.Item, name func(*catalog.Item) string) (names []string) {
	for _, tool := range tools {
		if !tool.AppOnly() {
			names = append(names, name(tool))
		}
	}
	return names
}
