package serverentry

import (
	"cmp"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"unicode"

	"github.com/modelcontextprotocol/registry/pkg/model"
	"golang.org/x/net/http/httpguts"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/text/redact"
)

// Options are the administrator's choices for a plan.
type Options struct {
	Variant int               // see Entry.Choose
	Inputs  map[string]string // a repeated argument has one value per line

	// Supplied names the headers or variables for which the caller has values. Their inputs are optional.
	Supplied []string

	// Replaced names the headers or variables that the caller sets regardless of the plan.
	Replaced []string

	// Withheld names the inputs of an earlier version whose values are unknown. They do not fall back to
	// their defaults, and are required unless their header or variable is supplied and has the same template.
	Withheld []string

	// Unverified names the inputs of an earlier version that can be secrets. The entry cannot make such a
	// value public by declaring it as a path or an argument.
	Unverified []string

	// RetainedURL, if not empty, is the URL of the plan. See [Plan.CanRetainURL].
	RetainedURL string

	// Sensitive names the inputs that are secrets in a header or a variable, whatever the entry declares.
	Sensitive []string

	// KeyHeader names the header in which the upstream sends personal keys.
	KeyHeader string

	// HasCredential is set if the upstream has another credential, such as a login. That credential sets
	// CredentialHeaders, and replaces each key of the entry for which the administrator gives no value.
	HasCredential     bool
	CredentialHeaders []string

	// AsCommand is set if a command will run the program as it is. Otherwise nodes install the package, and
	// variables hold the arguments that are not known to be public.
	AsCommand bool

	OmitHeaders  bool // the upstream cannot send any header of the entry
	DeferSecrets bool // required secrets can be missing, because the plan is only printed

	marks map[string]string // of the withheld inputs; see Plan.mark
	stale []string          // the withheld inputs whose templates have changed
}

// A Plan describes how to reach or run one variant. It is complete once Missing returns no inputs.
type Plan struct {
	Variant Variant               `json:"variant"`
	Origin  record.UpstreamOrigin `json:"origin"` // the caller sets Source
	Inputs  []Input               `json:"inputs,omitempty"`

	URL      string    `json:"url,omitempty"`
	Program  []string  `json:"program,omitempty"`
	Settings []Setting `json:"settings,omitempty"` // the headers of a remote, or the variables of a package

	// RuntimeArguments is the part of Program with which the entry controls the launcher. The caller
	// must obtain separate consent for it.
	RuntimeArguments []string `json:"runtime_arguments,omitempty"`

	// Launch is set for a package unless Options.AsCommand is, or else CannotLaunch has the reason.
	Launch       *Launch `json:"launch,omitempty"`
	CannotLaunch string  `json:"cannot_launch,omitempty"` // why the nodes cannot install this program as a package

	Fields   []Field  `json:"-"` // the URL comes first
	Warnings []string `json:"warnings,omitempty"`

	options          Options
	packageArguments []string
}

// A Setting is a header or an environment variable.
type Setting struct {
	Name   string `json:"name"`
	Value  string `json:"value"`
	Secret bool   `json:"secret,omitempty"` // contains a secret of the administrator; an entry cannot hide its own text

	Fixed  bool     `json:"-"` // the entry states the value or its template
	Inputs []string `json:"-"` // the inputs in the value

	Template string `json:"-"` // the entry's text, such as Bearer {token}

	private bool // an input is not known to be public
}

// Plan resolves a variant. It ignores inputs that have no place, which [Plan.Account] reports.
func (e *Entry) Plan(o Options) (*Plan, error) {
	if err := e.CheckNotDeleted(); err != nil {
		return nil, err
	}
	if o.Variant < 1 || o.Variant > len(e.variants) {
		return nil, fault.New(fault.Invalid, "%s has no variant %d", e.Name, o.Variant).WithHint("%s", describe(e.Variants()))
	}
	v := e.variants[o.Variant-1]
	if v.Problem != "" {
		return nil, e.unusable(v)
	}
	p, err := build(v, o)
	if o.stale = slices.DeleteFunc(slices.Clone(o.Withheld), p.hasSameTemplates); err == nil && len(o.stale) > 0 {
		p, err = build(v, o)
	}
	if ofInput, ok := errors.AsType[*fault.Error](err); ok {
		return nil, ofInput
	}
	if err != nil {
		v.Problem = Line(err.Error())
		return nil, e.unusable(v)
	}
	if e.Status == model.StatusDeprecated {
		p.Warnings = append(p.Warnings, "this version is deprecated: "+cmp.Or(e.StatusMessage, "the publisher gave no reason"))
	}
	p.Origin = record.UpstreamOrigin{Name: e.Name, Version: e.Version, Digest: e.Digest, Variant: v.ID(), Inputs: p.originInputs()}
	if p.IsPackage() && !o.AsCommand {
		if p.Launch, err = p.launch(); err != nil {
			p.CannotLaunch = fault.As(err).Message
		}
	}
	return p, nil
}

// CheckNotDeleted returns an error if the registry has deleted e.
func (e *Entry) CheckNotDeleted() error {
	if e.Status != model.StatusDeleted {
		return nil
	}
	return fault.New(fault.NotFound, "%s@%s was deleted from its registry: %s", e.Name, e.Version, cmp.Or(e.StatusMessage, "no reason given")).
		WithHint("to find another version, run: mcpraft search %s", e.Name)
}

// IsPackage reports whether the plan is for a program instead of a URL.
func (p *Plan) IsPackage() bool { return p.Variant.pkg != nil }

// Missing returns the required inputs that have no value.
func (p *Plan) Missing() []Input {
	return slices.DeleteFunc(slices.Clone(p.Inputs), func(in Input) bool { return !in.Missing })
}

// A builder fills a Plan, and retains the first error.
type builder struct {
	Plan
	secrets map[string]bool // the inputs that an earlier pass has found to be secret
	size    int             // see spend
	err     error
}

// build takes two passes, because an entry can use an input before it declares the input as a secret.
func build(v Variant, o Options) (*Plan, error) {
	b, secrets := new(builder), make(map[string]bool)
	for range 2 {
		*b = builder{Variant: v, options: o, secrets: secrets}
		if v.remote != nil {
			b.remote(v.remote)
		} else {
			b.program(v.pkg)
		}
	}
	return &b.Plan, b.err
}

func (b *builder) fail(format string, args ...any) {
	if b.err == nil {
		b.err = fmt.Errorf(format, args...)
	}
}

func (b *builder) warn(format string, args ...any) {
	b.Warnings = append(b.Warnings, Line(fmt.Sprintf(format, args...)))
}

func (b *builder) remote(r *model.Transport) {
	if r.URL == "" {
		b.fail("it has no URL")
	}
	f := field{name: "the URL", Value: r.URL, IsRequired: true, variables: r.Variables, supplied: b.options.RetainedURL != ""}
	address := b.resolve(f)
	b.account(f, address)
	if address.Secret {
		b.fail("it needs a secret in its URL, where the cluster cannot seal it")
	}
	if b.URL = cmp.Or(b.options.RetainedURL, address.Value); address.state == resolved && !f.supplied {
		b.checkURL()
	}
	for _, h := range r.Headers {
		b.header(h)
	}
}

func (b *builder) checkURL() {
	u, err := url.Parse(b.URL)
	switch {
	case err != nil || u.Hostname() == "" || u.Scheme != "https" && u.Scheme != "http":
		b.fail("its URL must be a valid https:// or http:// URL")
	case u.User != nil || u.Fragment != "" || strings.ContainsFunc(b.URL, func(r rune) bool { return r <= ' ' || r >= unicode.MaxASCII }):
		b.fail("its URL must be ASCII without spaces, a user name or a fragment")
	case u.Scheme == "http":
		b.warn("the URL does not use TLS")
	}
}

// transportHeaders are set by the node. Some entries list them for clients that do not know MCP.
var transportHeaders = []string{"accept", "connection", "content-length", "content-type", "host", "mcp-protocol-version", "mcp-session-id", "transfer-encoding"}

func (b *builder) header(h model.KeyValueInput) {
	name := strings.ToLower(h.Name)
	switch {
	case !httpguts.ValidHeaderFieldName(h.Name):
		b.fail("%.80q is not a valid header name", h.Name)
	case slices.Contains(transportHeaders, name):
		b.drop(h.Name, "the node sets this header")
	case strings.EqualFold(h.Name, b.options.KeyHeader):
		b.Fields = append(b.Fields, Field{Name: h.Name, Use: Sent})
		if h.Value != "" {
			b.warn("personal keys do not use the entry's template for %s, which is: %s", h.Name, h.Value)
		}
	case hasHeader(b.options.CredentialHeaders, name), b.options.HasCredential && b.isUnfilledKey(h):
		b.drop(h.Name, "the upstream uses a login, a personal key or a stored credential instead")
	case b.options.OmitHeaders:
		b.drop(h.Name, headersOmitted)
	default:
		v := b.setting(h)
		if b.options.HasCredential && h.IsRequired && len(v.lacking) > 0 && !hasHeader(b.options.Supplied, name) {
			b.warn("the entry's %s is not sent: it is required, but needs a value for the input %s", h.Name, strings.Join(v.lacking, " and "))
		}
		if strings.ContainsFunc(v.Value, unicode.IsControl) {
			b.fail("the header %s contains a control character", h.Name)
		}
		if name == "authorization" && v.state == resolved && v.Value != "" && !strings.Contains(v.Value, " ") {
			b.warn("the header Authorization has no scheme; most servers expect 'Bearer TOKEN'")
		}
	}
}

// headersOmitted is the reason for Options.OmitHeaders.
const headersOmitted = "the upstream has another credential, and --header-credential supplies its fixed headers"

func hasHeader(names []string, header string) bool {
	return slices.ContainsFunc(names, func(name string) bool { return strings.EqualFold(name, header) })
}

// isUnfilledKey reports whether h carries a secret, and the administrator has no value for it.
func (b *builder) isUnfilledKey(h model.KeyValueInput) bool {
	isKey, given := h.IsSecret || redact.IsKeyHeader(h.Name), b.options.Inputs[h.Name] != "" || hasHeader(b.options.Supplied, h.Name)
	for _, match := range placeholder.FindAllString(h.Value, -1) {
		name := strings.Trim(match, "${}")
		isKey, given = isKey || isSecret(name, h.Variables[name], ""), given || b.options.Inputs[name] != ""
	}
	return isKey && !given
}

// setting adds a header or a variable if it has a value.
func (b *builder) setting(s model.KeyValueInput) value {
	same := func(name string) bool { return name == s.Name || !b.IsPackage() && strings.EqualFold(name, s.Name) }
	if slices.ContainsFunc(b.Settings, func(earlier Setting) bool { return same(earlier.Name) }) {
		b.drop(s.Name, "it is declared twice, and the first declaration applies")
		return value{state: omitted}
	}
	f := field{name: s.Name, Input: s.Input, variables: s.Variables, setting: true, supplied: slices.ContainsFunc(b.options.Supplied, same)}
	f.replaced, f.optional = slices.ContainsFunc(b.options.Replaced, same), b.options.HasCredential
	v := b.resolve(f)
	if entry := b.account(f, v); f.replaced {
		if entry.Use == Fixed && v.Fixed {
			b.warn("the entry's %s is not sent: your own value replaces it", s.Name)
		}
		entry.Use, entry.Problem, entry.fix = Dropped, "your own value for "+s.Name+" replaces it", "omit the input"
	}
	if v.state != omitted {
		b.Settings = append(b.Settings, v.Setting)
	}
	return v
}
