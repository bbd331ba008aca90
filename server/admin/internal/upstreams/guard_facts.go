package upstreams

import (
	"bytes"
	"cmp"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/rest"
	"github.com/mcpraft/mcpraft/internal/text/strictjson"
	"github.com/mcpraft/mcpraft/server/admin/internal/objects"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/calls/dispatch"
	"github.com/mcpraft/mcpraft/server/policy/condition"
)

// This file keeps a delegate from changing the facts that another administrator's rule reads. The cluster
// does not remember earlier states, so each check also denies the first step of a change in several steps.

// factReaders holds, for each fact about an upstream, the kind of a rule that reads it, or "".
type factReaders struct {
	alias     string // the rule could restrict less under another name that the delegate can use
	exception string // the rule restricts more under another such name
	names     string // of tools and their arguments
	hints     string
}

// readersOf returns the readers among the rules that the caller is not allowed to lift.
func readersOf(d *objects.Delegate, alias string) (readers factReaders, err error) {
	tools := record.Pattern{What: record.PatternTool, Server: alias, Prefix: true}
	selectsTools := func(text string) bool {
		on, err := record.ParseResource(text)
		return err != nil || on.Meets(tools) && !tools.Within(on)
	}
	hidden, err := d.View.HiddenTools(0)
	if err != nil {
		return readers, err
	}
	if slices.ContainsFunc(hidden.Rules, func(rule record.HidingRule) bool { return selectsTools(rule.Of) }) && !d.Has(adminapi.OpHideTools.String(), tools) {
		readers.names = "a rule for hidden tools"
	}
	for l, err := range d.View.Limits(0, "") {
		if err != nil {
			return readers, err
		}
		if slices.ContainsFunc(l.Resources, selectsTools) && !d.Has(adminapi.OpRemoveLimit.String(), record.Pattern{What: record.PatternLimit, Name: l.Name}) {
			readers.names = "a rate limit"
		}
	}
	isEndpoint, err := endpointsOf(d, alias)
	if err != nil {
		return readers, err
	}
	names := namesFor(d, adminapi.OpPutUpstream, record.PatternUpstream)
	for o, err := range d.View.Objects(0, record.GuardrailKind, "") {
		if err != nil {
			return readers, err
		}
		spec, err := o.Decode()
		if err != nil {
			return readers, err
		}
		if g := spec.(*record.Guardrail); !g.Observe {
			readers.addGuardrail(g, operation.ServerNamed(alias), names, isEndpoint, selectsTools)
		}
	}
	return readers, nil
}

// addGuardrail records what g reads of the upstream own. names holds the names that the upstream can get.
func (r *factReaders) addGuardrail(g *record.Guardrail, own record.Pattern, names []record.Pattern, isEndpoint func(record.Pattern) bool, selectsTools func(string) bool) {
	const reader = "a guardrail"
	on, except, when := resourcesIn(g.On), resourcesIn(g.Except), condition.New(g.When)
	singlesOut := func(patterns []record.Pattern, name record.Pattern) bool {
		return slices.ContainsFunc(patterns, func(p record.Pattern) bool { return p.Meets(own) && !name.Within(serversOf(p)) })
	}
	for _, name := range names {
		if slices.ContainsFunc(on, name.Meets) && singlesOut(except, name) {
			r.exception = reader
		}
	}
	if !slices.ContainsFunc(on, isEndpoint) || slices.ContainsFunc(except, own.Within) {
		return
	}
	if g.External() || when.Reads("tool.name", "args") || slices.ContainsFunc(slices.Concat(g.On, g.Except), selectsTools) {
		r.names = reader
	}
	if g.External() || when.Reads("tool.read_only", "tool.destructive") {
		r.hints = reader
	}
	for _, name := range names {
		if name != own && distinguishes(g.When, names) || singlesOut(on, name) && !slices.ContainsFunc(on, name.Within) {
			r.alias = reader
		}
	}
}

// resourcesIn parses stored patterns. A pattern of a newer release matches everything.
func resourcesIn(texts []string) (patterns []record.Pattern) {
	for _, text := range texts {
		p, err := record.ParseResource(text)
		if err != nil {
			p = record.Pattern{What: record.PatternAll}
		}
		patterns = append(patterns, p)
	}
	return patterns
}

// namesFor returns patterns for the names on which the caller's team can have an operation. A member can
// narrow a token or a grant to hide some of the names.
func namesFor(d *objects.Delegate, op adminapi.Op, kind record.PatternKind) (names []record.Pattern) {
	byMember := slices.ContainsFunc(d.Caller.Creators, func(p record.Principal) bool { return !slices.Contains(d.Resolver.Names.Standing, p) })
	reach := d.Rights.Reach(op.String(), byMember)
	if kind == record.PatternUpstream && !slices.ContainsFunc(reach, func(p record.Pattern) bool { return !p.One() }) {
		reach = d.Rights.Reach(op.String(), true)
	}
	for _, p := range reach {
		if p.What == record.PatternAll || p.What == record.PatternServer || p.What == kind {
			p.What, p.Prefix = record.PatternServer, p.Prefix || p.What == record.PatternAll
			names = append(names, p)
		}
	}
	return names
}

// endpointsOf returns a function that reports whether a pattern matches an upstream, or a virtual server that
// includes it. The caller can also add it to the caller's own virtual servers, which need not exist yet.
func endpointsOf(d *objects.Delegate, alias string) (matches func(record.Pattern) bool, err error) {
	endpoints, upstreams := []record.Pattern{operation.ServerNamed(alias)}, []record.Pattern{}
	for v, err := range d.View.Virtuals(0, "") {
		if err != nil {
			return nil, err
		}
		if dispatch.Includes(&v, alias) {
			endpoints = append(endpoints, operation.ServerNamed(v.Name))
		}
	}
	for u, err := range d.View.Upstreams(0, "") {
		if err != nil {
			return nil, err
		}
		upstreams = append(upstreams, operation.ServerNamed(u.Alias))
	}
	own := namesFor(d, adminapi.OpPutVirtual, record.PatternVirtual)
	return func(p record.Pattern) bool {
		return slices.ContainsFunc(endpoints, p.Meets) || p.What == record.PatternServer && slices.ContainsFunc(own, p.Meets) && !slices.ContainsFunc(upstreams, p.Meets)
	}, nil
}

var serverComparison = regexp.MustCompile(`tool\.server\s*[!=]=\s*['"]([a-z0-9-]+)['"]`)

// distinguishes reports whether a condition can differ between two of the names.
func distinguishes(when string, names []record.Pattern) bool {
	rest := serverComparison.ReplaceAllStringFunc(when, func(comparison string) string {
		if slices.ContainsFunc(names, operation.ServerNamed(serverComparison.FindStringSubmatch(comparison)[1]).Within) {
			return comparison
		}
		return "true"
	})
	return condition.New(rest).Reads("tool.server")
}

// serversOf returns a pattern for the servers whose items p can match.
func serversOf(p record.Pattern) record.Pattern {
	if p.Server == "" {
		return p
	}
	servers, _ := record.ParseResource(string(record.PatternServer) + "/" + p.Server) // if invalid, nothing is within it
	return servers
}

// checkFacts checks the change from the upstream old to next, either of which can be empty. operations
// holds the encoded operations of next.
func checkFacts(d *objects.Delegate, old, next *record.Upstream, operations []byte) error {
	alias := cmp.Or(old.Alias, next.Alias)
	readers, err := readersOf(d, alias)
	if err != nil || readers == (factReaders{}) {
		return err
	}
	stored, err := d.View.Operations(0, old)
	if err != nil {
		return err
	}
	requested, err := record.DecodeOperations(operations)
	if err != nil {
		return err
	}
	before, after := comparableOperations(stored), comparableOperations(requested)
	change := old.Compare(next)
	move := withoutQueries(old).Compare(withoutQueries(next)) // the comparison of addresses ignores them too
	leaves := old.Alias != "" && len(move.Removed) > 0
	added, removed := operationsNotIn(after, before), operationsNotIn(before, after)
	if leaves {
		removed = before
	}
	if len(change.Added) > 0 {
		added = after
	}
	denied := func(reader, fact string) error {
		return fault.New(fault.Forbidden, "permission denied: %s reads %s, so this change to %s could avoid it", reader, fact, alias).
			WithHint("ask an administrator to make the change; you can still disable %s, and change its descriptions and other settings", alias)
	}
	switch {
	case readers.alias != "" && leaves:
		return denied(readers.alias, "the name of the upstream")
	case readers.exception != "" && len(move.Added) > 0:
		return denied(readers.exception, "the name of the upstream for an exception")
	case readers.names != "" && len(added) > 0:
		return denied(readers.names, "the names of tools or arguments")
	case readers.names != "" && len(rest.StillReachable(restOperations(after), restOperations(operationsNotIn(before, after)))) > 0:
		return denied(readers.names, "the name of a removed tool, whose path another tool can form")
	case readers.hints != "" && len(change.Added) > 0 && slices.ContainsFunc(next.URLs(), namesMethodOverride):
		return denied(readers.hints, "whether a tool is read-only")
	case readers.hints != "" && (slices.ContainsFunc(removed, overridesMethod) || slices.ContainsFunc(added, func(o restOperation) bool {
		return overridesMethod(o) || slices.ContainsFunc(before, func(other restOperation) bool { return other.Method() == o.Method() && overridesMethod(other) })
	})):
		return denied(readers.hints, "whether a tool is read-only")
	}
	return nil
}

func withoutQueries(u *record.Upstream) *record.Upstream {
	urls := u.URLs()
	for i := range urls {
		urls[i], _, _ = strings.Cut(urls[i], "?")
	}
	plain := *u
	plain.URL, plain.FallbackURLs = urls[0], urls[1:]
	return &plain
}

// An restOperation is a REST operation with its encoding, which omits the description.
type restOperation struct {
	rest.Operation
	encoded []byte
}

func comparableOperations(stored []record.Operation) (list []restOperation) {
	for _, s := range stored {
		o := restOperation{encoded: s.Spec}
		if strictjson.DecodeBytes(s.Spec, &o.Operation) == nil {
			o.Description = ""
			o.encoded, _ = strictjson.Marshal(&o.Operation) // it was just decoded
		}
		list = append(list, o)
	}
	return list
}

func restOperations(list []restOperation) (plain []rest.Operation) {
	for _, o := range list {
		plain = append(plain, o.Operation)
	}
	return plain
}

func operationsNotIn(list, other []restOperation) []restOperation {
	known := make(map[string][]byte, len(other))
	for _, o := range other {
		known[o.Name] = o.encoded
	}
	return slices.DeleteFunc(slices.Clone(list), func(o restOperation) bool { return bytes.Equal(known[o.Name], o.encoded) })
}

// methodOverride matches the headers and parameters with which web frameworks replace a request's method.
var methodOverride = regexp.MustCompile(`(?i)method[-_]override|x[-_]http[-_]method|\b_method\b`)

func namesMethodOverride(text string) bool {
	decoded, _ := url.QueryUnescape(text)
	return methodOverride.MatchString(text + " " + decoded)
}

// overridesMethod reports whether the hints of o can differ from those of other requests with its method.
func overridesMethod(o restOperation) bool {
	return o.IsReadOnly() != (&rest.Operation{Request: o.Request}).IsReadOnly() || namesMethodOverride(string(o.encoded))
}

// hasGuardedHints reports whether a guardrail reads hints of source that a copy would not get from the methods.
func hasGuardedHints(d *objects.Delegate, source *record.Upstream) (bool, error) {
	stored, err := d.View.Operations(0, source)
	if err != nil || !slices.ContainsFunc(comparableOperations(stored), overridesMethod) {
		return false, err
	}
	readers, err := readersOf(d, source.Alias)
	return readers.hints != "", err
}
