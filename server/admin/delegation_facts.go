package admin

import (
	"bytes"
	"cmp"
	"regexp"
	"slices"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/rest"
	"github.com/mcpraft/mcpraft/internal/strictjson"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/door"
	"github.com/mcpraft/mcpraft/server/internal/condition"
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
func (d *delegate) readersOf(alias string) (readers factReaders, err error) {
	tools := record.Pattern{What: record.PatternTool, Server: alias, Prefix: true}
	selectsTools := func(text string) bool {
		on, err := record.ParseResource(text)
		return err != nil || on.Meets(tools) && !tools.Within(on)
	}
	hidden, err := d.view.HiddenTools(0)
	if err != nil {
		return readers, err
	}
	if slices.ContainsFunc(hidden.Rules, func(rule record.HidingRule) bool { return selectsTools(rule.Of) }) && !d.has(adminapi.OpHideTools.String(), tools) {
		readers.names = "a rule for hidden tools"
	}
	for l, err := range d.view.Limits(0, "") {
		if err != nil {
			return readers, err
		}
		if slices.ContainsFunc(l.Resources, selectsTools) && !d.has(adminapi.OpRemoveLimit.String(), record.Pattern{What: record.PatternLimit, Name: l.Name}) {
			readers.names = "a rate limit"
		}
	}
	servers := []record.Pattern{serverNamed(alias)} // the upstream, and the virtual servers that include it
	for v, err := range d.view.Virtuals(0, "") {
		if err != nil {
			return readers, err
		}
		if door.Includes(&v, alias) {
			servers = append(servers, serverNamed(v.Name))
		}
	}
	names := d.otherNames(alias)
	for o, err := range d.view.Objects(0, record.GuardrailKind, "") {
		if err != nil {
			return readers, err
		}
		spec, err := o.Decode()
		if err != nil {
			return readers, err
		}
		readers.addGuardrail(spec.(*record.Guardrail), servers, names, selectsTools)
	}
	return readers, nil
}

// addGuardrail records what g reads of the upstream servers[0]. names holds the other names that it can get.
func (r *factReaders) addGuardrail(g *record.Guardrail, servers, names []record.Pattern, selectsTools func(string) bool) {
	const reader = "a guardrail"
	own, on, except, when := servers[0], resourcesIn(g.On), resourcesIn(g.Except), condition.New(g.When)
	singlesOut := func(patterns []record.Pattern, name record.Pattern) bool {
		return slices.ContainsFunc(patterns, func(p record.Pattern) bool { return p.Meets(own) && !name.Within(serversOf(p)) })
	}
	for _, name := range names {
		if slices.ContainsFunc(on, name.Meets) && singlesOut(except, name) {
			r.exception = reader
		}
	}
	if !slices.ContainsFunc(on, func(p record.Pattern) bool { return slices.ContainsFunc(servers, p.Meets) }) || slices.ContainsFunc(except, own.Within) {
		return
	}
	if g.External() || when.Reads("tool.name", "args") || slices.ContainsFunc(slices.Concat(g.On, g.Except), selectsTools) {
		r.names = reader
	}
	if g.External() || when.Reads("tool.read_only", "tool.destructive") {
		r.hints = reader
	}
	for _, name := range names {
		if when.Reads("tool.server") || singlesOut(on, name) && !slices.ContainsFunc(on, name.Within) {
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

// otherNames returns patterns for the names that the caller can give an upstream, unless that is only alias.
func (d *delegate) otherNames(alias string) (names []record.Pattern) {
	for _, p := range d.rights.Reach(adminapi.OpPutUpstream.String()) {
		if p.What == record.PatternAll || p.What == record.PatternServer || p.What == record.PatternUpstream {
			p.What, p.Prefix = record.PatternServer, p.Prefix || p.What == record.PatternAll
			names = append(names, p)
		}
	}
	return slices.DeleteFunc(names, func(p record.Pattern) bool { return p == serverNamed(alias) })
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
func (d *delegate) checkFacts(old, next *record.Upstream, operations []byte) error {
	alias := cmp.Or(old.Alias, next.Alias)
	readers, err := d.readersOf(alias)
	if err != nil || readers == (factReaders{}) {
		return err
	}
	stored, err := d.view.Operations(0, old)
	if err != nil {
		return err
	}
	requested, err := record.DecodeOperations(operations)
	if err != nil {
		return err
	}
	before, after := comparableOperations(stored), comparableOperations(requested)
	change := old.Compare(next)
	leaves := old.Alias != "" && len(change.Removed) > 0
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
	case readers.exception != "" && len(change.Added) > 0:
		return denied(readers.exception, "the name of the upstream for an exception")
	case readers.names != "" && len(added) > 0:
		return denied(readers.names, "the names of tools or arguments")
	case readers.hints != "" && (slices.ContainsFunc(removed, overridesMethod) || slices.ContainsFunc(added, func(o operation) bool {
		return overridesMethod(o) || slices.ContainsFunc(before, func(other operation) bool { return other.Method() == o.Method() && overridesMethod(other) })
	})):
		return denied(readers.hints, "whether a tool is read-only")
	}
	return nil
}

// An operation is a REST operation with its encoding, which omits the description.
type operation struct {
	rest.Operation
	encoded []byte
}

func comparableOperations(stored []record.Operation) (list []operation) {
	for _, s := range stored {
		o := operation{encoded: s.Spec}
		if strictjson.DecodeBytes(s.Spec, &o.Operation) == nil {
			o.Description = ""
			o.encoded, _ = strictjson.Marshal(&o.Operation) // it was just decoded
		}
		list = append(list, o)
	}
	return list
}

func operationsNotIn(list, other []operation) []operation {
	known := make(map[string][]byte, len(other))
	for _, o := range other {
		known[o.Name] = o.encoded
	}
	return slices.DeleteFunc(slices.Clone(list), func(o operation) bool { return bytes.Equal(known[o.Name], o.encoded) })
}

// methodOverride matches the headers and parameters with which web frameworks replace a request's method.
var methodOverride = regexp.MustCompile(`(?i)method-override|x-http-method|["?&]_method\b`)

// overridesMethod reports whether the hints of o can differ from those of other requests with its method.
func overridesMethod(o operation) bool {
	return o.IsReadOnly() != (&rest.Operation{Request: o.Request}).IsReadOnly() || methodOverride.Match(o.encoded)
}

// hasGuardedHints reports whether a guardrail reads hints of source that a copy would not get from the methods.
func (d *delegate) hasGuardedHints(source *record.Upstream) (bool, error) {
	stored, err := d.view.Operations(0, source)
	if err != nil || !slices.ContainsFunc(comparableOperations(stored), overridesMethod) {
		return false, err
	}
	readers, err := d.readersOf(source.Alias)
	return readers.hints != "", err
}
