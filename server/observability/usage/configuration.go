package usage

import (
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/rest"
	"github.com/mcpraft/mcpraft/internal/text/strictjson"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/identity/auth"
	"github.com/mcpraft/mcpraft/server/policy/access"
	"github.com/mcpraft/mcpraft/server/upstreams/catalog"
)

// A configuration decides recorded uses as a node would, before or after a plan.
type configuration struct {
	history *History
	view    *fsm.View
	catalog *catalog.Snapshot
	policy  *access.Policy

	operations map[string][]record.Operation // caches those of REST upstreams
}

func (h *History) configuration(view *fsm.View) (c configuration, err error) {
	c = configuration{history: h, view: view, operations: make(map[string][]record.Operation)}
	if c.catalog, err = h.Catalog.At(view); err != nil {
		return c, err
	}
	c.policy, err = access.PolicyFor(view, record.LogTimeAt(h.Now), h.Issuers, c.catalog.ListedName)
	return c, err
}

// kindsOf returns the kinds of items to which a client needs access in order to use an item.
func kindsOf(item string) []record.PatternKind {
	switch item {
	case record.UsagePrompts:
		return []record.PatternKind{record.PatternPrompt}
	case record.UsageResources, record.UsageSubscriptions:
		return []record.PatternKind{record.PatternResource}
	case record.UsageExtensions, record.UsageOther:
		return []record.PatternKind{record.PatternTool, record.PatternPrompt, record.PatternResource}
	}
	return []record.PatternKind{record.PatternTool}
}

// actsOf returns the actions that a use of t requires, for access.Rights.Predict.
func actsOf(t record.UsageTarget, hints catalog.Hints) (acts []access.Act) {
	for _, kind := range kindsOf(t.Item) {
		on := record.Pattern{What: kind, Server: t.Server, Name: t.Item}
		if record.IsUsagePlaceholder(t.Item) {
			on.Name, on.Prefix = "", true
		}
		acts = append(acts, access.Act{On: on, Via: t.Via, ReadOnly: hints.ReadOnly, Destructive: hints.Destructive})
	}
	return acts
}

// An offer describes how the gateway serves a target to all clients.
type offer struct {
	withdrawn string   // the reason why it does not, or ""
	entries   []string // at a virtual server: the names of a tool, or the patterns for other items
	operation []byte   // the definition of a REST upstream's tool
	inClients bool     // the upstream runs in its clients

	tool catalog.Effective // empty if the target is not a tool
}

func (c *configuration) offer(t record.UsageTarget) (offer, error) {
	u, err := c.view.Upstream(0, t.Server)
	if fault.Of(err) == fault.NotFound {
		return offer{withdrawn: "the server is removed"}, nil
	} else if err != nil {
		return offer{}, err
	}
	operation, removed, err := c.operation(&u, t.Item)
	tool := c.tool(&u, t.Item, operation)
	switch {
	case err != nil:
		return offer{}, err
	case u.Disabled:
		return offer{withdrawn: "the server is disabled"}, nil
	case removed:
		return offer{withdrawn: "the operation is removed"}, nil
	case tool.Withheld != "":
		return offer{withdrawn: "an override withholds the tool"}, nil
	case !record.IsUsagePlaceholder(t.Item) && c.catalog.Hides(record.PatternTool, t.Server, t.Item, nil):
		return offer{withdrawn: "the tool is hidden"}, nil
	case operation != nil && c.catalog.Hides(record.PatternTool, t.Server, t.Item, operation):
		return offer{withdrawn: "the changed operation is withheld"}, nil
	case t.Via == "":
		return offer{operation: operation, tool: tool, inClients: u.Transport == record.TransportClient}, nil
	}
	v, err := c.view.Virtual(0, t.Via)
	if fault.Of(err) == fault.NotFound {
		return offer{withdrawn: "the virtual server is removed"}, nil
	}
	o := offer{entries: c.entries(&v, t), operation: operation, tool: tool}
	if len(o.entries) == 0 {
		o.withdrawn = "the virtual server omits it"
	}
	return o, err
}

// tool returns the effective definition of an item of u. operation, if not nil, replaces the listed definition.
func (c *configuration) tool(u *record.Upstream, item string, operation []byte) catalog.Effective {
	if record.IsUsagePlaceholder(item) {
		return catalog.Effective{}
	}
	if listing, ok := c.catalog.All.Slice(u.Alias); ok && operation == nil {
		return listing.Effective(item)
	}
	return catalog.EffectiveTool(u.Overrides, item, operation)
}

// operation returns the definition of the tool item if u is a REST upstream. The catalog of a draft
// still lists the current operations.
func (c *configuration) operation(u *record.Upstream, item string) (definition []byte, removed bool, err error) {
	if u.Transport != record.TransportREST || record.IsUsagePlaceholder(item) {
		return nil, false, nil
	}
	if c.operations[u.Alias] == nil {
		c.operations[u.Alias], err = c.view.Operations(0, u)
	}
	for _, stored := range c.operations[u.Alias] {
		var o rest.Operation
		if stored.Name != item || strictjson.DecodeBytes(stored.Spec, &o) != nil {
			continue
		}
		if tool, err := rest.Compile(o); err == nil { // nodes also omit an operation that they cannot use
			return tool.Definition(), false, nil
		}
	}
	return nil, true, err
}

func (c *configuration) entries(v *record.Virtual, t record.UsageTarget) (entries []string) {
	if record.IsUsagePlaceholder(t.Item) {
		kinds := kindsOf(t.Item)
		for _, item := range v.Items {
			of, _ := record.ParsePattern(item.Of) // stored patterns are valid
			hasViews := of.What == record.PatternTool && kinds[0] == record.PatternResource && c.catalog.All.HasApps()
			if of.MatchServer(t.Server) && (hasViews || slices.Contains(kinds, of.What)) {
				entries = append(entries, item.Of+" "+item.As)
			}
		}
		return entries
	}
	view, _ := c.catalog.Virtual(v.Name)
	for _, tool := range view.Items(catalog.Tool) {
		if tool.Alias == t.Server && tool.Name == t.Item {
			entries = append(entries, tool.Public)
		}
	}
	return entries
}

const rejectedByBlock = "the user or client is blocked"

// An admission is the result of authenticating a client.
type admission struct {
	rejected string // the reason, or ""
	secret   string // the hash of an API token
	rights   *access.Rights
}

// admit authenticates a recorded client, with the latest addresses of its user. A JWT has the given groups.
func (c *configuration) admit(u *record.UserUsage, client record.UsageClient, groups []string) (a admission, err error) {
	user, err := c.view.UserOrNew(0, u.User)
	if err != nil {
		return a, err
	}
	caller := exchange.Caller{Principal: u.User, Method: auth.MethodToken, Admin: true}
	switch client.Token {
	case record.UsageStatic:
	case "":
		caller = exchange.Caller{
			Principal: u.User, Method: auth.MethodJWT, ClientID: client.Client,
			Groups: groups, Scopes: strings.Fields(client.Scopes), ScopeResources: u.ScopeResources,
			OpenIssuer: slices.Contains(c.history.OpenIssuers, u.User.Issuer),
		}
	default:
		t, err := c.view.Token(0, client.Token)
		if err != nil && fault.Of(err) != fault.NotFound {
			return a, err
		}
		if t.Principal != u.User || c.history.hasExpired(t.Expires) || auth.IsRevoked(c.view, &user, &t) {
			return admission{rejected: "the API token is revoked"}, nil
		}
		caller, a.secret = auth.HolderOf(&t), string(t.Hash)
	}
	if err := c.history.Binder.BindUser(c.view, &user, &caller); err != nil {
		return a, err
	}
	if a.rights = c.policy.Of(&caller); c.policy.Blocked(&caller) != nil {
		a.rejected = rejectedByBlock
	}
	return a, nil
}
