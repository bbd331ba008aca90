package upstreams

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/text/redact"
	"github.com/mcpraft/mcpraft/server/admin/internal/objects"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/upstreams/serverentry"
	"github.com/mcpraft/mcpraft/server/upstreams/sources"
)

// sourceTimeout leaves time to return partial results.
const sourceTimeout = adminapi.SourceTimeout - 3*time.Second

func sourceNamed(name string) record.Pattern {
	return record.Pattern{What: record.PatternKind(record.SourceKind.Name), Name: name}
}

// enabledSources reads linearizably by default, so that no request goes to a source that was just disabled.
func (h *Handlers) enabledSources(ctx context.Context, c *operation.Call, o adminapi.ReadOptions) ([]sources.Source, adminapi.Info, error) {
	ctx, cancel := context.WithTimeout(ctx, operation.Timeout)
	defer cancel()
	view, info, err := c.View(ctx, o, adminapi.Linearizable)
	if err != nil {
		return nil, info, err
	}
	defer view.Close()
	enabled, err := sources.Enabled(view)
	return enabled, info, err
}

// selectSources returns the named source, or for "" all sources that the caller is allowed to search. The
// result is never empty.
func selectSources(c *operation.Call, enabled []sources.Source, name string) ([]sources.Source, error) {
	if name != "" {
		from, err := sources.Find(enabled, name)
		return []sources.Source{from}, cmp.Or(record.SourceKind.ValidName(name), c.CheckAllowed(c.Route.Op.Name, sourceNamed(name)), err)
	}
	visible := slices.DeleteFunc(slices.Clone(enabled), func(s sources.Source) bool { return !c.CanSee(sourceNamed(s.Name)) })
	if len(visible) == 0 {
		return nil, fault.New(fault.NotFound, "no source that you can search is enabled").WithHint("to add a source, run: mcpraft sources put NAME --url URL")
	}
	return visible, nil
}

func (h *Handlers) searchSources(ctx context.Context, c *operation.Call, r *adminapi.SearchRequest) (results adminapi.SearchResults, info adminapi.Info, err error) {
	if len(r.Query) > record.MaxEntryText {
		return results, info, fault.New(fault.Invalid, "invalid query: must be at most %d bytes", record.MaxEntryText)
	}
	enabled, info, err := h.enabledSources(ctx, c, r.ReadOptions)
	if err != nil {
		return results, info, err
	}
	selected, err := selectSources(c, enabled, r.Source)
	if err == nil {
		results, err = h.Sources.Search(ctx, selected, r.Query)
	}
	return results, info, err
}

func (h *Handlers) sourceEntry(ctx context.Context, c *operation.Call, r *adminapi.SourceEntryRequest) (none adminapi.SourceEntry, info adminapi.Info, err error) {
	version := cmp.Or(r.Version, sources.Latest)
	switch {
	case !record.IsEntryName(r.Name):
		return none, info, fault.New(fault.Invalid, "invalid entry name %.80q: must be a full name, such as com.example/tracker", r.Name).
			WithHint("to find the name, run: mcpraft search WORD")
	case version != sources.Latest && !record.IsEntryVersion(version):
		return none, info, fault.InvalidValue("version", "%.80q: must be an exact version, such as 1.4.2", version)
	}
	enabled, info, err := h.enabledSources(ctx, c, r.ReadOptions)
	if err != nil {
		return none, info, err
	}
	selected, err := selectSources(c, enabled, r.Source)
	if err != nil {
		return none, info, err
	}
	if r.Source == "" && len(enabled) > 1 { // a public entry must not replace a private entry of the same name
		var flags []string
		for _, s := range selected {
			flags = append(flags, "--source "+s.Name)
		}
		return none, info, fault.New(fault.Invalid, "a source is required, because several are enabled").WithHint("add %s", strings.Join(flags, " or "))
	}
	e, body, err := h.Sources.Entry(ctx, selected[0], r.Name, version)
	if err != nil {
		return none, info, err
	}
	return adminapi.SourceEntry{Source: selected[0].Name, Entry: body}, info, e.CheckNotDeleted()
}

// planEntryRequest converts an entry or a line. The CLI plans an entry locally, so that the secrets for a command
// file never reach the API.
type planEntryRequest struct {
	adminapi.EntryReference
	Variant     int               `json:"variant,omitempty"` // defaults to the preferred variant
	Inputs      map[string]string `json:"inputs,omitempty"`
	OmitHeaders bool              `json:"omit_headers,omitempty"` // the upstream will send none of the entry's headers

	// The upstream will have a login, which replaces the entry's keys. Its other headers stay.
	Login bool `json:"login,omitempty"`

	adminapi.LineSpec // instead of an entry
}

// onlyConverts reports whether r has words or variables, whose conversion reads nothing of the cluster.
func (r *planEntryRequest) onlyConverts() bool {
	return r.Name == "" && r.Line == "" && len(r.Words)+len(r.Variables) > 0
}

// About lets everyone who can add or change an upstream convert its words.
func (r *planEntryRequest) About() adminapi.Resource {
	if r.onlyConverts() {
		return adminapi.Resource{Own: true}
	}
	return r.EntryReference.About()
}

type entryPlan struct {
	Variants []serverentry.Variant `json:"variants,omitempty"`
	Plan     *serverentry.Plan     `json:"plan,omitempty"`   // nil after a tie, or if no variant is usable
	Launch   *serverentry.Launch   `json:"launch,omitempty"` // for a line
}

func (h *Handlers) planEntry(ctx context.Context, c *operation.Call, r *planEntryRequest) (result entryPlan, info adminapi.Info, err error) {
	if r.Line != "" || r.onlyConverts() {
		result.Launch, err = serverentry.ParseLine(r.LineSpec)
		if err != nil || r.onlyConverts() {
			return result, info, err
		}
		// The user learns that no runner allows the package before entering its secrets.
		var put adminapi.PutUpstreamRequest
		result.Launch.Describe(&put.UpstreamSpec)
		return result, info, selectRunner(ctx, c, &put)
	}
	found, info, err := h.sourceEntry(ctx, c, &adminapi.SourceEntryRequest{EntryReference: r.EntryReference})
	if err != nil {
		return result, info, err
	}
	e, err := serverentry.Parse(found.Entry)
	if err != nil {
		return result, info, err
	}
	result.Variants = e.Variants()
	if r.Variant == 0 {
		if r.Variant, _ = e.Choose(""); r.Variant == 0 { // the variants show the reason
			return result, info, nil
		}
	}
	o := serverentry.Options{Variant: r.Variant, Inputs: r.Inputs, OmitHeaders: r.OmitHeaders}
	if r.Login {
		o.HasCredential, o.CredentialHeaders = true, []string{"Authorization"}
	}
	if result.Plan, err = e.Plan(o); err == nil {
		result.Plan.Origin.Source = found.Source
		err = result.Plan.Account(r.Inputs)
	}
	return result, info, err
}

// checkOrigin requires the permission to search the source of a new origin, because update checks query
// that source with its credential and show the result. The origin of a command selects the package and
// the arguments of its next upgrade, so a delegate can only retain it with that command, or remove it.
func checkOrigin(d *objects.Delegate, r *adminapi.PutUpstreamRequest, stored *record.Upstream) error {
	origin, old := r.Origin, stored.Origin
	if origin == nil {
		return nil
	}
	sameEntry := old != nil && old.Pinned() == origin.Pinned()
	unchanged := sameEntry && old.Variant == origin.Variant && maps.Equal(redact.Inputs(old.Inputs, stored.URL), origin.Inputs)
	if r.Command != "" && (!unchanged || r.Command != stored.Command) {
		return fault.New(fault.Forbidden, "permission denied: only a full administrator can set the origin of the command that %s runs", r.Alias).
			WithHint("ask an administrator to make the change")
	}
	if sameEntry || origin.Source == "" {
		return nil
	}
	return d.Require(d.Backing, adminapi.OpSearch.String(), sourceNamed(origin.Source))
}
