package portal

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/internal/text/safetext"
	"github.com/mcpraft/mcpraft/server/observability/audit"
)

const searchTimeout = 10 * time.Second

// An activity is the data of the My activity tab.
type activity struct {
	Calls            []pastCall
	More, Incomplete bool // see audit.OwnCalls
}

type pastCall struct {
	Name, Cause, NextStep, Detail, Exact string
	Status                               badge
}

func (v *visit) fillActivity(p *page) error {
	v.retry = "-/" + activityTab
	ctx, cancel := context.WithTimeout(v.r.Context(), searchTimeout)
	defer cancel()
	return v.read(func(view *fsm.View) error {
		found, err := v.c.Node.CallsOf(ctx, view, v.caller.Principal, v.caller.Holding.Since)
		if err != nil {
			return err
		}
		names := v.clientNames(view)
		a := &activity{More: found.More, Incomplete: found.Incomplete}
		for _, c := range found.Calls {
			if c.Via != "" {
				c.Name = cmp.Or(v.nameAt(c.Via, c.Kind, c.Upstream, c.Item), "A former "+c.Kind+" of "+c.Via)
			}
			a.Calls = append(a.Calls, pastCallOf(&c, cmp.Or(names[c.Client], c.Client)))
		}
		p.Title, p.Portal.Activity = "My activity", a
		return nil
	})
}

// clientNames returns the names of the user's recent clients, by ID.
func (v *visit) clientNames(view *fsm.View) map[string]string {
	names := make(map[string]string)
	seen, _ := view.Presence(0, v.caller.Principal) // the IDs are sufficient
	for _, c := range seen.Clients {
		names[c.ID] = c.Name
	}
	return names
}

func pastCallOf(c *audit.OwnCall, client string) pastCall {
	name := cmp.Or(c.Name, "An unknown "+cmp.Or(c.Kind, "item"))
	row := pastCall{Name: safetext.Escape(name), Exact: exact(c.Time), Status: callBadge(c.Status)}
	details := []string{c.Time.UTC().Format("Jan 2, 15:04"), client}
	if c.Status != "ok" {
		row.Cause, row.NextStep = safetext.Escape(c.Summary), sentence(c.NextStep)
		details = append(details, "Request "+c.RequestID)
	}
	details = slices.DeleteFunc(details, func(text string) bool { return text == "" })
	row.Detail = safetext.Escape(strings.Join(details, " · "))
	return row
}

func callBadge(status string) badge {
	switch status {
	case "ok":
		return badge{"Succeeded", "ok", "ok"}
	case "not sent", "canceled", "repeat":
		return badge{sentence(status), "", "off"}
	case "waiting for approval":
		return badge{sentence(status), "info", "clock"}
	case "may have run", "no result":
		return badge{sentence(status), "warn", "warn"}
	}
	return badge{sentence(status), "bad", "bad"}
}
