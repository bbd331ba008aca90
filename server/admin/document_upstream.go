package admin

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/redact"
	"github.com/mcpraft/mcpraft/internal/rest"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// upstreamDocument returns the spec with which an export declares u.
func upstreamDocument(u *record.Upstream) any {
	spec := adminapi.UpstreamDocument{UpstreamSpec: adminapi.UpstreamOf(u).UpstreamSpec}
	spec.OperationsDigest = ""
	if u.Disabled {
		spec.Disabled = new(true)
	}
	return spec
}

// upstreamSecrets returns the parts of an upstream that its document redacts.
func upstreamSecrets(_ *planner, o *stored) string {
	u := recordOf[record.Upstream](o)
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
func upstreamRequest(d *document) *adminapi.PutUpstreamRequest {
	spec := d.spec.(*adminapi.UpstreamDocument)
	r := &adminapi.PutUpstreamRequest{Alias: d.Name, UpstreamSpec: spec.UpstreamSpec}
	r.URL, r.FallbackURLs = cmp.Or(d.Secret, r.URL), slices.Clone(r.FallbackURLs)
	if r.Transport == "" && r.Command != "" {
		r.Transport = record.TransportStdio
	} else if r.Transport == "" && len(r.Operations) > 0 {
		r.Transport = record.TransportREST
	}
	r.Transport, r.Pin = cmp.Or(r.Transport, record.TransportOf(r.URL)), cmp.Or(r.Pin, "report")
	r.RequireSandbox = cmp.Or(r.RequireSandbox, record.SandboxOff)
	r.Cache = append([]adminapi.CacheRule{}, r.Cache...)
	r.Disabled = spec.Disabled != nil && *spec.Disabled
	return r
}

func checkUpstreamDocument(d *document) error {
	spec, r := d.spec.(*adminapi.UpstreamDocument), upstreamRequest(d)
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
	if err != nil {
		return err
	}
	if u.Operations = record.OperationSetOf(operations); operations == nil {
		u.Operations.Digest = r.OperationsDigest
	}
	u.URL = strings.TrimSuffix(u.URL, redactedSuffix)
	u.FallbackURLs = slices.Clone(u.FallbackURLs)
	for i, address := range u.FallbackURLs {
		if address, redacted := strings.CutSuffix(address, redactedSuffix); redacted {
			u.FallbackURLs[i] = address + strconv.Itoa(i) // URLs can differ only in their keys
		}
	}
	for _, rule := range r.Cache {
		u.Cache = append(u.Cache, rule.Record())
	}
	if r.Pin != "report" {
		u.Pin = r.Pin
	}
	if r.RequireSandbox != record.SandboxOff {
		u.RequireSandbox = r.RequireSandbox
	}
	return u.Validate()
}

// redactedSuffix ends a URL in which redact.Listed has hidden a key.
const redactedSuffix = "#redacted"

func resolveUpstreamDocument(_ *planner, d *document) error {
	if disabled := d.spec.(*adminapi.UpstreamDocument).Disabled; disabled != nil && *disabled {
		d.restricts = []string{record.RestrictsDisabled}
	}
	return nil
}

func putUpstreamDocument(p *planner, d *document, old *stored) error {
	r, u := upstreamRequest(d), recordOf[record.Upstream](old)
	r.WriteOptions = old.ifMatch()
	if d.spec.(*adminapi.UpstreamDocument).Disabled == nil && u.Disabled && len(p.owners[d.id()].Restricts) == 0 {
		r.Disabled = true
		p.warn("upstream %s stays disabled, because a command disabled it; to start it, run: mcpraft upstreams enable %[1]s", d.Name)
	}
	return p.run(adminapi.OpPutUpstream, r)
}

func checkVirtualDocument(d *document) error {
	spec := d.spec.(*adminapi.VirtualSpec)
	v := record.Virtual{Name: d.Name, Title: spec.Title, Instructions: spec.Instructions}
	for i, item := range spec.Items {
		of, err := emptyEdition().Pattern(item.Of)
		if err != nil {
			return withField(fmt.Sprintf("items[%d].of", i), err)
		}
		item.Of = of.String()
		v.Items = append(v.Items, record.VirtualItem(item))
	}
	return v.Validate()
}

func putVirtualDocument(p *planner, d *document, old *stored) error {
	return p.run(adminapi.OpPutVirtual, &adminapi.PutVirtualRequest{WriteOptions: old.ifMatch(), Name: d.Name, VirtualSpec: *d.spec.(*adminapi.VirtualSpec)})
}

func checkLimitDocument(d *document) error {
	l, err := d.spec.(*adminapi.LimitSpec).Record(d.Name)
	if err == nil {
		l.Subjects, err = resolveEach("subjects", l.Subjects, offlineSubject)
	}
	if err == nil {
		l.Resources, err = resolveEach("resources", l.Resources, offlinePattern)
	}
	return cmp.Or(err, l.Validate())
}

func putLimitDocument(p *planner, d *document, old *stored) error {
	p.warnUnknownUsers(d, d.spec.(*adminapi.LimitSpec).Subjects)
	return p.run(adminapi.OpPutLimit, &adminapi.PutLimitRequest{WriteOptions: old.ifMatch(), Name: d.Name, LimitSpec: *d.spec.(*adminapi.LimitSpec)})
}
