// Package condition decides whether a rule applies to a request. It is the only package that uses
// CEL.
//
// [New] returns a condition, [Condition.For] evaluates the parts that depend only on the caller, and
// [ForCaller.Eval] evaluates the rest for one request. [Covers] matches the resources of rules that
// restrict.
//
// A condition must not read an argument differently than the server will. CEL considers "true" and true
// unequal, but many servers convert one to the other. The client's values therefore have their own type,
// argument, and only the operators of this package can read them. These return an [Error] if a value
// contradicts the tool's inputSchema or the type that the expression expects, if a name is in
// another case, or if a path has a ".." segment.
package condition

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"sync"
	"time"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"cel.dev/cel-go/common/types/traits"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/base/exchange"
)

// A Request holds the attributes that conditions can use in addition to the caller.
type Request struct {
	Admin                 bool           // an admin API operation, which has no tool
	On                    record.Pattern // a single item, by its name at the upstream
	ReadOnly, Destructive bool           // the tool's annotations
	Args                  []byte         // arguments of a tool or prompt, as a JSON object
	Tool                  []byte         // the tool's definition, for its inputSchema; nil if unknown
	Remote                string         // client IP address
	Decoded               *Decoded       // shared by the conditions on one message; can be nil

	// Unknown names the arguments of an admitted call whose values were not stored, or holds
	// AllArguments. A condition that depends on such a value is true: a role continues to allow the
	// call, and a guardrail continues to apply.
	Unknown []string
}

// AllArguments stands for every argument in Request.Unknown.
const AllArguments = "*"

// A Condition is a CEL expression. A nil Condition is always true.
type Condition struct {
	text    string
	program func() (*program, error) // compiled on first use
}

// New returns the condition with the given text, or nil if text is empty. If text is invalid, every
// evaluation returns the error.
func New(text string) *Condition {
	if text == "" {
		return nil
	}
	return &Condition{text, sync.OnceValues(func() (*program, error) { return compile(text) })}
}

// ReadsTaints reports whether c uses caller.taints.
func (c *Condition) ReadsTaints() bool {
	if c == nil {
		return false
	}
	p, err := c.program()
	return err == nil && p.readsTaints
}

// Reads reports whether c uses any of the variables. An invalid condition can use all of them.
func (c *Condition) Reads(variables ...string) bool {
	if c == nil {
		return false
	}
	p, err := c.program()
	return err != nil || slices.ContainsFunc(p.reads, func(name string) bool { return slices.Contains(variables, name) })
}

// Volatile reports whether the value of c, which is not nil, can change for the same caller and request.
func (c *Condition) Volatile() bool {
	p, err := c.program()
	return err != nil || p.readsTaints || p.readsTime
}

// textOf returns a string that is equal for equal values of the same type.
func textOf(v ref.Val) string {
	if err, ok := v.(*types.Err); ok {
		return err.String()
	}
	list, ok := v.(traits.Lister)
	if !ok {
		return fmt.Sprintf("%#v", v.Value())
	}
	var parts []string
	for it := list.Iterator(); it.HasNext() == types.True; {
		parts = append(parts, textOf(it.Next()))
	}
	return fmt.Sprintf("%q", parts)
}

// A ForCaller is a condition whose caller-dependent subexpressions have been evaluated for
// one caller.
type ForCaller struct {
	condition   *Condition
	ofCaller    []ref.Val
	alwaysFalse bool       // false for every request of this caller
	also        *ForCaller // must be true as well; see ForGrant
}

// For partially evaluates c for caller. It returns nil if c is true for every request of that
// caller.
func (c *Condition) For(caller *exchange.Caller, taints ...string) *ForCaller {
	if c == nil {
		return nil
	}
	h := &ForCaller{condition: c}
	p, err := c.program()
	if err != nil {
		return h // every evaluation will return the compile error
	}
	who := callerVariables{caller, taints}
	for _, part := range p.ofCaller {
		v, _, err := part.Eval(who)
		if err != nil {
			v = types.WrapErr(err)
		}
		h.ofCaller = append(h.ofCaller, v)
	}
	switch v, _, _ := p.Eval(&conditionInput{of: h}); v {
	case types.True:
		return nil
	case types.False:
		h.alwaysFalse = true
	}
	return h
}

// ForGrant is like For, for a condition that allows something. That condition must also be true with all
// groups that restrict the caller's user. A subgroup, an absent claim or an API token then escapes no exception.
func (c *Condition) ForGrant(caller *exchange.Caller) *ForCaller {
	h := c.For(caller)
	if h.AlwaysFalse() || !c.Reads("caller.groups") {
		return h
	}
	for _, member := range memberships(caller, caller) {
		next := c.For(&member)
		if next == nil {
			continue
		}
		if next.AlwaysFalse() {
			return next
		}
		next.also = h
		h = next
	}
	return h
}

// memberships returns copies of caller that have the other sets of groups of its user. from is caller, or an
// entry of that user in Caller.Inherited.
func memberships(caller, from *exchange.Caller) (members []exchange.Caller) {
	member := *caller
	member.Groups = from.Groups
	member.GroupsUnknown = from.GroupsUnknown
	if from != caller {
		members = append(members, member)
	}
	parents := slices.DeleteFunc(exchange.PathsOf(from.Groups), func(path string) bool { return slices.Contains(from.Groups, path) })
	if len(parents) > 0 {
		member.Groups = slices.Concat(from.Groups, parents)
		members = append(members, member)
	}
	for i := range from.Inherited {
		if user := &from.Inherited[i]; user.Principal == caller.Principal {
			members = append(members, memberships(caller, user)...)
		}
	}
	return members
}

// AlwaysFalse reports whether the condition is false for every request of the caller.
func (h *ForCaller) AlwaysFalse() bool { return h != nil && h.alwaysFalse }

// Key returns a string that is equal only for conditions that evaluate identically for every
// request.
func (h *ForCaller) Key() string {
	parts := []string{h.condition.text}
	for _, v := range h.ofCaller {
		parts = append(parts, textOf(v))
	}
	if h.also != nil {
		parts = append(parts, h.also.Key())
	}
	return fmt.Sprintf("%q", parts)
}

// Eval reports whether the condition is true for a. The error is an *Error, unless the condition is
// invalid.
func (h *ForCaller) Eval(a Request) (bool, error) {
	if h == nil || h.alwaysFalse {
		return h == nil, nil
	}
	if ok, err := h.also.Eval(a); !ok {
		return false, err
	}
	p, err := h.condition.program()
	if err != nil {
		return false, err
	}
	act := a // the copy keeps a off the heap if there is no condition
	q := conditionInput{of: h, act: &act}
	if (len(p.args) > 0 || p.anyArg) && !slices.Contains(a.Unknown, AllArguments) {
		if q.args, err = p.read(&act, &q.budget); err != nil {
			return false, err
		}
	}
	v, _, err := p.Eval(&q)
	if err != nil {
		return false, p.explain(cmp.Or(q.budget.exceeded, err))
	}
	if len(a.Unknown) > 0 && types.IsUnknown(v) {
		return true, nil
	}
	yes, ok := v.(types.Bool)
	if !ok {
		return false, p.explain(fmt.Errorf("the result has type %s, not true or false", v.Type()))
	}
	return bool(yes), nil
}

// MayBeTrue reports whether the condition could be true for a with some arguments, client address
// and time.
func (h *ForCaller) MayBeTrue(a Request) bool {
	if h == nil || h.alwaysFalse {
		return h == nil
	}
	p, err := h.condition.program()
	if err != nil {
		return false
	}
	act := a // the copy keeps a off the heap if there is no condition
	v, _, err := p.Eval(&conditionInput{of: h, act: &act, listed: true})
	return err == nil && v != types.False && h.also.MayBeTrue(a)
}

// MustBeTrue reports whether the condition is true for a regardless of arguments, client address and time.
func (h *ForCaller) MustBeTrue(a Request) bool {
	if h == nil {
		return true
	}
	p, err := h.condition.program()
	if err != nil {
		return false
	}
	v, _, _ := p.Eval(&conditionInput{of: h, act: &a, listed: true})
	return v == types.True && h.also.MustBeTrue(a)
}

// callerVariables resolves the caller.* variables.
type callerVariables struct {
	*exchange.Caller
	taints []string
}

func (callerVariables) Parent() cel.Activation { return nil }

func (c callerVariables) ResolveName(name string) (any, bool) {
	switch name {
	case "caller.user":
		return c.Principal.Subject, true
	case "caller.issuer":
		return c.Principal.Issuer, true
	case "caller.client":
		return c.ClientID, true
	case "caller.groups": // sorted, as in Caller.Key
		if c.GroupsUnknown {
			return types.WrapErr(&Error{Reason: exchange.GroupsDoubt}), true
		}
		return slices.Sorted(slices.Values(c.Groups)), true
	case "caller.taints":
		return c.taints, true
	case "caller.scopes":
		return slices.Sorted(slices.Values(c.Scopes)), true
	}
	return nil, false
}

// A conditionInput supplies the variables for one evaluation of a condition. Unavailable variables
// resolve to a CEL unknown, so an expression that does not depend on them still has a value.
type conditionInput struct {
	of     *ForCaller
	act    *Request // nil if the request is unknown
	args   *argument
	budget budget
	listed bool // args, ip and now are unknown
}

func (*conditionInput) Parent() cel.Activation { return nil }

var unknown = types.NewUnknown(1, nil)

func (q *conditionInput) ResolveName(name string) (any, bool) {
	if name == budgetVariable {
		return &q.budget, true
	}
	if name[0] == '@' {
		i, err := strconv.Atoi(name[1:])
		return q.of.ofCaller[i], err == nil
	}
	switch name {
	case "args", "ip", "now":
		if q.act == nil || q.listed {
			return unknown, true
		}
	default:
		if q.act == nil {
			return unknown, true
		}
		if q.act.Admin {
			return types.NewErr("%s is not available for admin API operations", name), true
		}
	}
	switch name {
	case "args":
		if slices.Contains(q.act.Unknown, AllArguments) {
			return unknown, true
		}
		return q.args, true
	case "ip":
		return address(q.act.Remote), true
	case "now":
		return time.Now(), true
	case "tool.server":
		return q.act.On.Server, true
	case "tool.name":
		return q.act.On.Name, true
	case "tool.read_only": // resources and prompts are always read-only
		return q.act.ReadOnly || q.act.On.What != record.PatternTool, true
	case "tool.destructive":
		return q.act.Destructive, true
	}
	return nil, false
}

// address normalizes an IP address for conditions. It unmaps IPv4-mapped addresses and removes the
// zone.
func address(remote string) string {
	if a, err := netip.ParseAddr(remote); err == nil {
		return a.Unmap().WithZone("").String()
	}
	return remote
}
