package upstreams

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/net/netdial"
	"github.com/mcpraft/mcpraft/internal/rest"
	"github.com/mcpraft/mcpraft/internal/text/strictjson"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/upstreams/openapi"
)

// openAPIFlags are the flags of add and set that convert an API description.
type openAPIFlags struct {
	source    openapi.Source
	selection openapi.Selection
	constants []string
	slashes   []string
	dryRun    bool // only for set
}

func (o *openAPIFlags) add(cmd *cobra.Command) {
	f := cmd.Flags()
	f.StringVar(&o.source.Location, "openapi", "", "`FILE` or URL of an OpenAPI or Swagger description, whose operations become tools; - reads standard input")
	f.StringArrayVar(&o.selection.Tags, "tag", nil, "openapi: select the operations with this `TAG`; repeatable")
	f.StringSliceVar(&o.selection.Methods, "method", nil, "openapi: select the operations with this HTTP `METHOD`; repeatable")
	f.StringSliceVar(&o.selection.Only, "only", nil, "openapi: select the operations whose name matches this `PATTERN`; repeatable")
	f.StringSliceVar(&o.selection.Except, "except", nil, "openapi: omit the operations whose name matches this `PATTERN`; repeatable")
	f.BoolVar(&o.selection.All, "all", false, fmt.Sprintf("openapi: select all operations, even if there are more than %d", openapi.MaxUnselected))
	f.StringArrayVar(&o.constants, "set", nil, "openapi: give a parameter or field a constant value wherever it occurs, and hide it from clients, as `NAME=VALUE`; path:NAME, query:NAME or header:NAME sets only that parameter; not for secrets; repeatable")
	f.StringArrayVar(&o.slashes, "slashes", nil, "REST: how a slash in a path variable is sent, as `NAME=MODE`: encoded (%2F), literal or none; the name * stands for all undecided variables; repeatable")
	f.StringVar(&o.source.RefRoot, "ref-root", "", "openapi: `DIRECTORY` whose files the description can refer to (default: its own directory)")
}

// An apiImport converts a description to the operations of the upstream that is being saved.
type apiImport struct {
	*upstreamSave
	cmd       *cobra.Command
	flags     *upstreamFlags
	constants map[string]string
	slashes   map[string]string
	stdin     []byte // set converts again after a concurrent change

	credential   adminapi.CredentialSpec // the stored credential that the upstream will use, if it is readable
	fixedHeaders []string                // the names in its header credential, if that is readable
	result       *openapi.Result
	suggested    []string // the URLs from the description that will receive credentials
	changes      []operationChange
	narrowed     []string // the stored constants that --set limits to one location
}

// newAPIImport returns nil without --openapi, unless set has --slashes.
func newAPIImport(cmd *cobra.Command, save *upstreamSave, flags *upstreamFlags) (i *apiImport, err error) {
	given := cmd.Flags().Changed
	if !given("openapi") {
		dependent := []string{"tag", "method", "only", "except", "all", "set", "ref-root"}
		decides := save.keep && given("slashes")
		if !decides {
			dependent = append(dependent, "slashes", "dry-run")
		}
		if at := slices.IndexFunc(dependent, given); at >= 0 {
			err = fmt.Errorf("--%s requires --openapi", dependent[at])
		}
		if err != nil || !decides {
			return nil, cli.UsageError(cmd, err)
		}
	}
	if len(save.program) > 0 || given("command") || given("transport") && cmd.Flag("transport").Value.String() != record.TransportREST {
		return nil, cli.UsageError(cmd, errors.New("--openapi cannot be used with a program or another transport"))
	}
	i = &apiImport{upstreamSave: save, cmd: cmd, flags: flags}
	if i.slashes, err = parseSlashes(cmd, flags.openAPI.slashes); err != nil {
		return nil, err
	}
	if i.constants, err = cli.ParsePairs(cmd, "set", flags.openAPI.constants); err == nil && flags.openAPI.source.Location == "-" {
		i.stdin, err = save.app.ReadText("-", openapi.MaxBytes)
	}
	return i, err
}

// addOperations applies --openapi to the spec of a new upstream. It returns urls, or the
// description's base URL if urls is empty.
func (s *upstreamSave) addOperations(cmd *cobra.Command, flags *upstreamFlags, spec *adminapi.UpstreamSpec, urls []string) ([]string, error) {
	i, err := newAPIImport(cmd, s, flags)
	if i == nil || err != nil {
		return urls, err
	}
	spec.Transport, spec.URL, spec.ForwardHeaders = record.TransportREST, cmp.Or(urls...), flags.forward
	replaced, err := i.replacedOperations()
	if err != nil {
		return nil, err
	}
	if err := i.convert(spec, replaced); err != nil {
		return nil, err
	}
	if len(urls) == 0 {
		if i.result.BaseURL == "" {
			return nil, fault.New(fault.Invalid, "the description has no absolute server URL").
				WithHint("add the API's base URL: mcpraft upstreams add %s URL --openapi FILE", s.alias)
		}
		urls = []string{i.result.BaseURL}
		cli.SetIf(&i.suggested, append(i.suggested, urls...), i.sendsCredentials(spec) || i.result.LocalServer)
	}
	i.reportTools()
	i.reportProblems(spec)
	if err := i.confirmMoves(compareOperations(replaced, nil, i.result.Operations()), flags.yes); err != nil {
		return nil, fault.As(err).WithHint("add --yes to confirm")
	}
	return urls, i.confirm()
}

// replaceOperations applies --openapi and --slashes to a stored upstream, whose URLs it retains.
func (i *apiImport) replaceOperations(spec *adminapi.UpstreamSpec) error {
	if spec.Transport != record.TransportREST {
		return fault.New(fault.Invalid, "upstream %s is an MCP server, not a REST API", i.alias).WithHint("add the API under another name: mcpraft upstreams add NAME --openapi FILE")
	}
	before, err := decodeOperations(i.alias, spec)
	if err != nil {
		return err
	}
	var after []rest.Operation
	retired := retiredOperations(spec.OpenAPI)
	if !i.cmd.Flags().Changed("openapi") {
		after, err = i.decideSlashes(spec)
	} else if err = i.convert(spec, slices.Concat(before, retired)); err == nil {
		after = i.result.Operations()
	}
	if err != nil {
		return err
	}
	if i.changes = compareOperations(before, retired, after); !i.flags.openAPI.dryRun {
		drawChanges(i.app.NotePage(), i.changes, false)
	}
	if i.result != nil {
		i.reportProblems(spec)
	}
	if i.flags.openAPI.dryRun {
		return nil
	}
	if err := i.confirmMoves(i.changes, i.flags.yes); err != nil {
		return err
	}
	return i.confirm()
}

// preview implements set --dry-run. fields applies the flags.
func (i *apiImport) preview(ctx context.Context, c *adminapi.Client, fields func(*adminapi.UpstreamSpec) error) error {
	old, info, err := c.Upstream(ctx, &adminapi.UpstreamRequest{Alias: i.alias})
	would, err := cli.DryRunChange("upstream "+i.alias, old.Revision, i.flags.ifRevision, info, err)
	if err != nil {
		return err
	}
	if err := fields(&old.UpstreamSpec); err != nil {
		return err
	}
	return i.app.Show(struct {
		upstreamChange
		Operations []operationChange `json:"operations"`
	}{upstreamChange{i.alias, would}, i.changes}, func(p *cli.Page) {
		drawChanges(p, i.changes, true)
		p.Line("nothing was saved; the preview covers only the operations, not other flags or your permissions")
	})
}

// convert replaces the operations of spec, and records their selection.
func (i *apiImport) convert(spec *adminapi.UpstreamSpec, before []rest.Operation) error {
	if err := i.readCredential(spec); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(i.cmd.Context(), openapi.MaxTime)
	defer cancel()
	if i.app.Abort != nil {
		defer openapi.LimitMemory(openapi.MaxMemory, i.app.Abort)()
	}
	document, err := i.load(ctx, cmp.Or(i.ca, spec.ServerCA))
	if err != nil {
		return err
	}
	o := i.options(spec)
	o.Previous = before
	if i.result, err = document.Convert(o); err != nil {
		return err
	}
	if err := i.checkSlashesUsed(i.result.UsedSlashes); err != nil {
		return err
	}
	stored, named := cmp.Or(spec.OpenAPI, new(adminapi.OpenAPISource)), byName(before)
	spec.OpenAPI = &adminapi.OpenAPISource{Version: i.result.Version, Tags: o.Tags, Methods: o.Methods, Only: o.Only, Except: o.Except, All: o.All, Set: o.Set}
	spec.OpenAPI.Slashes, spec.OpenAPI.Excluded = i.slashesWith(stored.Slashes), i.result.Excluded
	spec.OpenAPI.Retired, spec.OpenAPI.FixedFields = retire(before, i.result.Operations()), len(o.Set) > 0
	isNew := func(tool openapi.Tool) bool { return named[tool.Operation.Name].Name == "" }
	if stored.Excluded == nil && len(stored.Except) > 0 && len(i.result.Excluded) > 0 && slices.ContainsFunc(i.result.Tools, isNew) {
		i.result.Warnings = append(i.result.Warnings, "the requests that --except matched before are not recorded; check that no added tool is one of them under a new name")
	}
	for _, tool := range i.result.Tools {
		if slices.Contains(stored.Excluded, openapi.Identity(tool.Operation)) {
			i.result.Warnings = append(i.result.Warnings, "the previous selection excluded "+tool.Operation.Request+", which is now the tool "+tool.Operation.Name)
		}
	}
	spec.Operations, spec.OperationsDigest = nil, ""
	for at := range i.result.Tools {
		operation := &i.result.Tools[at].Operation
		if err := i.retainEdits(operation, named[operation.Name]); err != nil {
			return err
		}
		spec.Operations = append(spec.Operations, encodeOperation(*operation))
	}
	return cmp.Or(rest.Validate(i.result.Operations(), o.Reserved), i.completeLogin())
}

// load reads the description. A download also trusts the upstream's CA, and sends no credential.
func (i *apiImport) load(ctx context.Context, ca string) (*openapi.Document, error) {
	source := i.flags.openAPI.source
	if source.Location == "-" {
		return openapi.Parse(ctx, i.stdin)
	}
	transport := &http.Transport{DialContext: netdial.Dialer{}.DialContext, Proxy: http.ProxyFromEnvironment, ForceAttemptHTTP2: true, TLSHandshakeTimeout: 10 * time.Second}
	context.AfterFunc(ctx, transport.CloseIdleConnections)
	if source.Transport = transport; ca != "" {
		roots, _ := x509.SystemCertPool() // nil on a system without roots
		roots = cmp.Or(roots, x509.NewCertPool())
		roots.AppendCertsFromPEM([]byte(ca))
		transport.TLSClientConfig = &tls.Config{RootCAs: roots}
	}
	return openapi.Load(ctx, source)
}

// options combines the flags with the selection and the constants that spec has recorded.
func (i *apiImport) options(spec *adminapi.UpstreamSpec) openapi.Options {
	o := openapi.Options{
		Selection: i.flags.openAPI.selection, MaxTools: rest.MaxOperations,
		BaseURL: spec.URL, Set: map[string]string{}, Reserved: i.reserved(spec),
		Slashes: map[string]rest.SlashMode{}, Authorized: i.sendsCredentials(spec),
	}
	if stored := spec.OpenAPI; stored != nil {
		if o.IsZero() {
			o.Selection = openapi.Selection{Tags: stored.Tags, Methods: stored.Methods, Only: stored.Only, Except: stored.Except, All: stored.All, Stored: true}
		}
		if !slices.ContainsFunc(stored.Except, func(name string) bool { return !slices.Contains(o.Except, name) }) { // a script repeats them
			o.Excluded = stored.Excluded
		}
		o.Slashes = slashModes(stored.Slashes)
		maps.Copy(o.Set, stored.Set)
	}
	i.narrowed = nil
	for stored := range o.Set {
		location, plain := openapi.Unscoped(stored)
		same := func(other string) bool {
			_, name := openapi.Unscoped(other)
			return rest.MatchName(name, plain) == rest.FullMatch && openapi.SetsParameter(other, location, plain)
		}
		if slices.ContainsFunc(i.unsetConstants(), same) {
			delete(o.Set, stored)
		}
		for given := range i.constants {
			_, name := openapi.Unscoped(given)
			if location == "" && given != name && same(name) {
				i.narrowed = append(i.narrowed, stored)
			}
			if same(given) || slices.Contains(i.narrowed, stored) {
				delete(o.Set, stored)
			}
		}
	}
	maps.Copy(o.Set, i.constants)
	maps.Copy(o.Slashes, slashModes(i.slashes))
	return o
}

// unsetConstants returns the constants that --unset removes.
func (i *apiImport) unsetConstants() (constants []string) {
	names, _ := i.cmd.Flags().GetStringSlice("unset") // add has no such flag
	for _, name := range names {
		if constant, ok := strings.CutPrefix(name, "set="); ok {
			constants = append(constants, constant)
		}
	}
	return constants
}

// retainEdits copies the settings that no description has from the previous version of an operation.
func (i *apiImport) retainEdits(o *rest.Operation, old rest.Operation) error {
	if o.Request == old.Request || old.ReadOnly != nil && !*old.ReadOnly { // another request might write
		o.ReadOnly = old.ReadOnly
	}
	for _, name := range slices.Sorted(maps.Keys(old.Arguments)) {
		was := old.Arguments[name]
		sets := func(constant string) bool {
			return constant == name || openapi.SetsParameter(constant, was.In, cmp.Or(was.Name, name))
		}
		if was.Value == nil || slices.ContainsFunc(slices.Concat(i.unsetConstants(), i.narrowed), sets) {
			continue
		}
		if value, ok := i.constants[cmp.Or(was.Name, name)]; ok {
			was.Value = strictjson.AppendQuote(nil, value)
		}
		retainConstant(o, name, was)
		if _, err := rest.Compile(*o); err != nil { // the constant can be what restricts clients to one tenant
			return fault.New(fault.Invalid, "cannot retain a constant of operation %s: %v", o.Name, err).
				WithHint("to remove the constant, add --unset set=%s", name)
		}
	}
	return nil
}

// retainConstant gives a constant's value to the argument for the same parameter, or else adds the constant.
func retainConstant(o *rest.Operation, name string, constant rest.Argument) {
	parameter, key := cmp.Or(constant.Name, name), name
	if a, taken := o.Arguments[name]; taken && cmp.Or(a.Name, name) != parameter {
		key, constant.Name = unusedName(o, name+"_"+constant.In), parameter
	}
	for other, a := range o.Arguments {
		if a.In == constant.In && rest.SameParameter(a.In, cmp.Or(a.Name, other), parameter) {
			key = other
		}
	}
	a, described := o.Arguments[key]
	if !described {
		a = constant
	} else if a.Value == nil {
		a.Value, a.Schema, a.Required = constant.Value, nil, false
	}
	o.Arguments[key] = a
	if constant.In == rest.InHeader && a.In != rest.InHeader { // descriptions omit headers that a proxy needs
		constant.Name = parameter
		o.Arguments[unusedName(o, name+"_"+constant.In)] = constant
	}
}

// unusedName appends underscores to name until no argument of o has that name.
func unusedName(o *rest.Operation, name string) string {
	for o.Arguments[name].In != "" {
		name += "_"
	}
	return name
}

// confirm asks before credentials go to URLs that the user has not typed. --print sends nothing.
func (i *apiImport) confirm() error {
	if len(i.suggested) == 0 || i.flags.print {
		return nil
	}
	what := "send " + cli.TextIf(i.result.LocalServer, "requests and ") + "credentials to " + strings.Join(i.suggested, " and ") + ", as the description specifies"
	if err := i.app.Confirm(what, i.alias, i.flags.yes); err != nil {
		return fault.As(err).WithHint("add --yes to confirm, or specify the URLs yourself")
	}
	i.suggested = nil
	return nil
}
