package upstreams

import (
	"cmp"
	"encoding/json"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/rest"
	"github.com/mcpraft/mcpraft/internal/text/redact"
	"github.com/mcpraft/mcpraft/server/admin/internal/objects"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/upstreams/sealedurl"
)

// upstreamDocument returns the spec with which an export declares u.
func upstreamDocument(u *record.Upstream) any {
	spec := adminapi.UpstreamDocument{UpstreamSpec: adminapi.UpstreamOf(u).UpstreamSpec}
	spec.OperationsDigest = ""
	if u.SharesProcess() { // another cluster would use its default
		spec.SessionMode = record.ModeShared
	}
	if u.Disabled {
		spec.Disabled = new(true)
	}
	return spec
}

// upstreamSecrets returns the parts of an upstream that its document redacts.
func (h *Handlers) upstreamSecrets(_ *objects.Planner, o *objects.Stored) string {
	u := *objects.RecordOf[record.Upstream](o)
	_ = sealedurl.Open(h.Keys, &u) // on error, the redacted URLs differ from any complete URL
	var hidden []string
	for _, address := range append([]string{u.URL}, u.FallbackURLs...) {
		if redact.Listed(address) != address {
			hidden = append(hidden, address)
		}
	}
	for name, shown := range redact.Metadata(u.Metadata) {
		if shown != u.Metadata[name] {
			hidden = append(hidden, name+"="+u.Metadata[name])
		}
	}
	if u.Origin != nil {
		for name, shown := range redact.Inputs(u.Origin.Inputs, u.URL) {
			if shown != u.Origin.Inputs[name] {
				hidden = append(hidden, "origin "+name+"="+u.Origin.Inputs[name])
			}
		}
	}
	slices.Sort(hidden)
	return strings.Join(hidden, "\n")
}

// upstreamRequest returns the request that d stands for. It spells out the defaults of the fields
// that a request would otherwise leave unchanged.
func upstreamRequest(d *objects.Document) *adminapi.PutUpstreamRequest {
	spec := d.Value.(*adminapi.UpstreamDocument)
	r := &adminapi.PutUpstreamRequest{Alias: d.Name, UpstreamSpec: spec.UpstreamSpec}
	r.URL, r.FallbackURLs = cmp.Or(d.Secret, r.URL), slices.Clone(r.FallbackURLs)
	if r.Transport == "" && r.Command+r.Package != "" {
		r.Transport = record.TransportStdio
	} else if r.Transport == "" && len(r.Operations) > 0 {
		r.Transport = record.TransportREST
	}
	r.Transport = cmp.Or(r.Transport, record.TransportOf(r.URL))
	spellDefaults(&r.UpstreamSpec)
	r.Disabled = spec.Disabled != nil && *spec.Disabled
	return r
}

func checkUpstreamDocument(d *objects.Document) error {
	spec, r := d.Value.(*adminapi.UpstreamDocument), upstreamRequest(d)
	if given := slices.DeleteFunc([]string{spec.URL, spec.URLFile, spec.URLEnv}, func(s string) bool { return s == "" }); len(given) > 1 {
		return fault.New(fault.Invalid, "only one of url, url_file and url_env can be set")
	}
	operations, err := encodeOperations(r.Operations, rest.Reserved{})
	if err != nil {
		return err
	}
	if spec.URLFile+spec.URLEnv != "" && d.Secret == "" {
		return record.ValidAlias(d.Name) // the other rules depend on the URL
	}
	u, err := upstreamRecord(r)
	if err = cmp.Or(err, checkPackage(&u, false)); err != nil {
		return err
	}
	if u.Package != nil {
		u.Command = cmp.Or(u.Command, "packages") // the operation selects the runner
	}
	if u.Operations = record.OperationSetOf(operations); operations == nil {
		u.Operations.Digest = r.OperationsDigest
	}
	for _, rule := range r.Cache {
		u.Cache = append(u.Cache, rule.Record())
	}
	if u.Transport == record.TransportStdio && u.Credential != "" { // the default, which depends on the stored upstream
		u.SessionMode = cmp.Or(u.SessionMode, record.ModePerPrincipal)
	}
	if u.NodeHome && u.Files == "" { // the operation selects the default
		u.Files = record.FilesDiscard
	}
	if r.Pin != "report" {
		u.Pin = r.Pin
	}
	if r.RequireSandbox != record.SandboxOff {
		u.RequireSandbox = r.RequireSandbox
	}
	return u.Validate()
}

func resolveUpstreamDocument(_ *objects.Planner, d *objects.Document) error {
	if disabled := d.Value.(*adminapi.UpstreamDocument).Disabled; disabled != nil && *disabled {
		d.Restricts = []string{record.RestrictsDisabled}
	}
	return nil
}

// checkRetainedRestrictions rejects a new upstream whose document is silent about the pin or the overrides of the
// removed upstream with its name. A command inherits them, but the next apply would remove them again.
func checkRetainedRestrictions(p *objects.Planner, d *objects.Document) error {
	review, err := p.View.Review(0, d.Name)
	if err != nil {
		return err
	}
	spec := d.Value.(*adminapi.UpstreamDocument)
	const afresh = "to start afresh, run: mcpraft tools forget %s"
	if spec.Overrides == nil && len(review.History.Overrides) > 0 {
		overrides, _ := json.Marshal(review.History.Overrides) // cannot fail
		return fault.New(fault.Conflict, "cannot add the server without overrides: the removed server of that name had restricting overrides").
			WithHint("to keep them, add overrides: %s; "+afresh, overrides, d.Name)
	}
	if spec.Pin == "" && pinStrength[review.History.Pin] > pinStrength[record.PinReport] {
		return fault.New(fault.Conflict, "cannot add the server without a pin: the removed server of that name had the pin %s", review.History.Pin).
			WithHint("to keep it, add pin: %s; to release its held tools, add pin: report; "+afresh, review.History.Pin, d.Name)
	}
	return nil
}

func (h *Handlers) putUpstreamDocument(p *objects.Planner, d *objects.Document, old *objects.Stored) error {
	r, u := upstreamRequest(d), objects.RecordOf[record.Upstream](old)
	r.WriteOptions = old.IfMatch()
	if p.Reverts != "" && r.Transport == record.TransportStdio && r.Files == "" && !u.HasUntrackedFiles() {
		r.Home = adminapi.HomeNode // the defaults would give it an empty home
		p.Warn("upstream %s gets home: node, because its files can no longer be untracked", d.Name)
	}
	if old == nil {
		if err := checkRetainedRestrictions(p, d); err != nil {
			return err
		}
	}
	if err := h.checkFormerKey(p, u, new(r.Record(r.Alias))); err != nil {
		return err
	}
	if d.Value.(*adminapi.UpstreamDocument).Disabled == nil && u.Disabled && len(p.Owners[d.ID()].Restricts) == 0 && p.Reverts == "" {
		r.Disabled = true
		p.Warn("upstream %s stays disabled, because a command disabled it; to start it, run: mcpraft upstreams enable %[1]s", d.Name)
	}
	return p.Run(adminapi.OpPutUpstream, r)
}
