package audit

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/server/base/exchange"
)

// rules holds the compiled audit settings.
type rules struct {
	record.AuditSettings
	calls      bool // requests are audited
	everything bool // some rule has the level record.AuditEverything
	before     bool // some rule requires the event to be written before the call
	errorText  bool // some rule has record.ErrorsText
	list       []rule
	listed     record.NameLookup
}

type rule struct {
	*record.AuditRule
	subjects []record.Subject
	on       []record.Pattern
}

func newRules(s *record.AuditSettings) *rules {
	r := &rules{AuditSettings: *s, calls: s.Calls}
	for i := range s.Rules {
		one := rule{AuditRule: &s.Rules[i]}
		for _, text := range one.Subjects {
			if subject, err := record.ParseSubject(text); err == nil {
				one.subjects = append(one.subjects, subject)
			}
		}
		for _, text := range one.On {
			if on, err := record.ParseResource(text); err == nil {
				one.on = append(one.on, on)
			}
		}
		r.everything = r.everything || one.Level == record.AuditEverything
		r.before = r.before || one.Before
		r.errorText = r.errorText || one.Errors == record.ErrorsText
		r.list = append(r.list, one)
	}
	return r
}

var defaultRule record.AuditRule

// of returns the first rule that matches the caller and target of a request, or the default rule. An
// earlier rule whose match is unknown adds what it records.
func (r *rules) of(c *exchange.Caller, on record.Pattern) *record.AuditRule {
	var possible *record.AuditRule
	for i := range r.list {
		one := &r.list[i]
		match := one.match(c)
		if match == exchange.No || len(one.On) > 0 && !slices.ContainsFunc(one.on, func(p record.Pattern) bool { return r.matches(p, on) }) {
			continue
		}
		if possible = stricter(one.AuditRule, possible); match == exchange.Yes {
			return possible
		}
	}
	return stricter(&defaultRule, possible)
}

func (r *rule) match(c *exchange.Caller) exchange.Match {
	switch {
	case len(r.Subjects) == 0:
		return exchange.Yes
	case c.Principal.Subject == "":
		return exchange.No
	case slices.Contains(r.subjects, c.Client()): // also the client of an API token
		return exchange.Yes
	}
	return c.Match(r.subjects...)
}

// The values of two settings, from the least recorded to the most.
var (
	levelOrder     = []record.AuditLevel{record.AuditNone, record.AuditCalls, record.AuditEverything}
	argumentsOrder = []record.AuditArguments{record.ArgumentsNone, record.ArgumentNames, record.ArgumentsHashed, record.ArgumentsPlain}
)

// stricter returns a rule that records everything that either rule records. other can be nil. It
// allocates only if each rule records something that the other does not.
func stricter(rule, other *record.AuditRule) *record.AuditRule {
	switch {
	case other == nil || recordsAllOf(rule, other):
		return rule
	case recordsAllOf(other, rule):
		return other
	}
	both := *rule
	both.Before, both.Errors = rule.Before || other.Before, cmp.Or(rule.Errors, other.Errors)
	if slices.Index(levelOrder, other.Level) > slices.Index(levelOrder, rule.Level) {
		both.Level = other.Level
	}
	switch more := slices.Index(argumentsOrder, other.Arguments) - slices.Index(argumentsOrder, rule.Arguments); {
	case more > 0, more == 0 && len(other.Fields) == 0:
		both.Arguments, both.Fields = other.Arguments, other.Fields
	case more == 0 && len(rule.Fields) > 0:
		both.Fields = slices.Concat(rule.Fields, other.Fields)
	}
	return &both
}

func recordsAllOf(a, b *record.AuditRule) bool {
	more := slices.Index(argumentsOrder, a.Arguments) - slices.Index(argumentsOrder, b.Arguments)
	return slices.Index(levelOrder, a.Level) >= slices.Index(levelOrder, b.Level) && (a.Before || !b.Before) && (a.Errors != "" || b.Errors == "") &&
		(more > 0 || more == 0 && (len(a.Fields) == 0 || slices.Equal(a.Fields, b.Fields)))
}

// matches reports whether p selects the target of a request. A pattern for upstream names does not
// match listed names here: the first matching rule wins, so matching more could record less.
func (r *rules) matches(p, on record.Pattern) bool {
	if p.Listed && on.What == record.PatternTool && on.One() {
		return p.MatchTool(r.listed.Tool(on.Server, on.Name))
	}
	return on.Within(p)
}

const rereadAfter = time.Second // retry delay if the settings are unreadable or not seeded yet

// handleChanges processes state changes from this replica (see raftnode.Node.Watch). It does not
// block.
func (l *Log) handleChanges(changes []fsm.Change) {
	for _, c := range changes {
		if c.Kind == fsm.ChangedAudit || c.Kind == fsm.ChangedAll {
			wait.Wake(l.reread)
		}
		if c.Kind == fsm.ChangedLog {
			wait.Wake(l.changes)
		}
		if c.Kind == fsm.ChangedErasure || c.Kind == fsm.ChangedAll {
			l.erasures.due.Store(true)
			wait.Wake(l.erasures.wake)
		}
	}
}

// follow keeps the rules in sync with the replicated state.
func (l *Log) follow(ctx context.Context) {
	for {
		var retry <-chan time.Time
		if err := l.Load(ctx); err != nil && ctx.Err() == nil {
			l.log.Warn("cannot read the audit log settings; keeping the current settings", "err", err)
			retry = time.After(rereadAfter)
		} else if l.rules.Load() == nil {
			retry = time.After(rereadAfter) // seeding can finish without changing the audit settings
		}
		select {
		case <-l.reread:
		case <-retry:
		case <-ctx.Done():
			return
		}
	}
}

// Load applies the audit settings of this replica before it returns. Run calls it after each change.
func (l *Log) Load(ctx context.Context) error {
	l.loading.Lock()
	defer l.loading.Unlock()
	view, _, err := l.node.Read(ctx, raftnode.ReadOptions{Mode: raftnode.Any})
	if err != nil {
		return err
	}
	defer view.Close()
	s, err := view.AuditSettings(0)
	if err != nil {
		return err
	}
	known := s.Revision != 0 || l.c.Seeded == nil
	if !known {
		if known, err = l.c.Seeded(view); err != nil {
			return err
		}
	}
	l.anonymous.fit(&s)
	l.proven.fit(&s)
	compiled := newRules(&s)
	compiled.listed = l.listedName
	if known && !l.Notes() { // before the first call is recorded
		l.reserve(s.Calls)
	}
	if known && l.rules.Swap(compiled) == nil {
		close(l.settled)
	}
	select {
	case <-l.loaded:
	default:
		close(l.loaded)
	}
	return nil
}

// Notes reports whether requests are audited. It returns false until the settings are known.
func (l *Log) Notes() bool {
	r := l.rules.Load()
	return r != nil && r.calls
}

// UsageMode returns what usage history records. It records no users until the settings are known.
func (l *Log) UsageMode() record.UsageMode {
	if r := l.rules.Load(); r != nil {
		return r.UsageMode()
	}
	return record.UsageTotals
}
