package upstreams

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/mcpconn"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/net/weburl"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/upstreams/catalog"
)

func newVirtualCommand(a *cli.App) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "virtual",
		Short: "Manage virtual servers, which combine tools from upstreams",
		Long: `Manage virtual servers. A virtual server exposes selected tools, prompts and resources from
upstreams, optionally with new names and descriptions. Clients connect to it like an
upstream, at /servers/NAME/mcp.`,
		Example: `  mcpraft virtual put support --tools 'crm__search_*,tracker__create_issue'
  mcpraft connect cursor --server support`,
	}
	kind := newVirtualKind(a)
	rm := kind.RemoveCommand(a)
	rm.Flag("if-revision").Usage = "remove only if the server is at this `REVISION`"
	cmd.AddCommand(newVirtualPutCommand(a), kind.ListCommand(a), kind.ShowCommand(a), rm)
	return cmd
}

func newVirtualPutCommand(a *cli.App) *cobra.Command {
	var given virtualFlags
	var ifRevision uint64
	cmd := &cobra.Command{
		Use:   "put FILE | put NAME --tools NAME,…",
		Short: "Create or update a virtual server",
		Long: `Create or replace a virtual server from a YAML or JSON file ("-" is standard input):

  name: support
  instructions: For the first line of support.
  items:
    - of: crm__search_*
    - of: tracker__create_issue
      as: open_ticket
      description: Opens a ticket for a customer.
    - of: resource/wiki/*

"of" is a tool name from tools ls, or KIND/UPSTREAM/NAME with the item's name on the
upstream: tool/crm/search_*, prompt/crm/greeting, resource/files/file:///srv/docs/*. A
trailing wildcard matches any suffix, including items that the upstream adds later. "as",
"title" and "description" apply only to single items. "pinned: true" lists a tool even if
clients must search for the other tools.

The output of mcpraft virtual show NAME -o yaml has this format, so you can edit and put
it.

You can use flags instead of a file. Each flag replaces that part of an existing server and
leaves the rest unchanged.`,
		Example: `  mcpraft virtual put support.yaml
  mcpraft virtual put support --tools 'crm__search_*,tracker__create_issue'
  mcpraft virtual put support --prompts crm__greeting --title 'First line'`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if given.any(cmd) {
				if record.ValidAlias(args[0]) != nil {
					return cli.UsageError(cmd, fmt.Errorf("invalid server name %q: must contain only a-z, 0-9 and -; to put a file, omit the flags", args[0]))
				}
				return a.WithClient(cmd, func(ctx context.Context, c *adminapi.Client) error {
					err := putVirtual(ctx, a, c, args[0], ifRevision, func(r *adminapi.PutVirtualRequest, old *adminapi.Virtual) error {
						return given.fill(cmd, r, old)
					})
					for _, name := range given.renamed {
						if err == nil {
							a.Note("%s keeps its prefixed name because another item uses the short name", name)
						}
					}
					return err
				})
			}
			f, file, err := readVirtual(a, args[0])
			if err != nil {
				return err
			}
			return a.WithClient(cmd, func(ctx context.Context, c *adminapi.Client) error {
				err := putVirtual(ctx, a, c, f.Name, ifRevision, func(r *adminapi.PutVirtualRequest, old *adminapi.Virtual) error {
					r.VirtualSpec = f.VirtualSpec
					r.IfMatch = old.Revision
					return nil
				})
				return file.Refused(err)
			})
		},
	}
	given.add(cmd)
	cmd.Flags().Uint64Var(&ifRevision, "if-revision", 0, "save only if the server exists at this `REVISION`")
	return cmd
}

// virtualFlags describe a virtual server without a file.
type virtualFlags struct {
	tools, prompts, resources []string
	title, instructions       string

	renamed []string // items that set renamed to avoid a name conflict
}

func (v *virtualFlags) add(cmd *cobra.Command) {
	f := cmd.Flags()
	f.StringSliceVar(&v.tools, "tools", nil, "comma-separated tool `NAMES` from tools ls; a wildcard (*) matches any text")
	f.StringSliceVar(&v.prompts, "prompts", nil, "comma-separated prompt `NAMES` from prompts ls; a wildcard (*) matches any text")
	f.StringArrayVar(&v.resources, "resources", nil, "`UPSTREAM/URI` of resources, such as files/file:///srv/docs/*; repeatable")
	f.StringVar(&v.title, "title", "", "`TEXT` to use as the display name")
	f.StringVar(&v.instructions, "instructions", "", "`TEXT` of the instructions for models (default: the instructions of its upstreams)")
}

// any reports whether one of the flags was given.
func (*virtualFlags) any(cmd *cobra.Command) bool {
	return slices.ContainsFunc([]string{"tools", "prompts", "resources", "title", "instructions"}, cmd.Flags().Changed)
}

// fill makes r a patch of old with the given flags, or a request that creates the server if old has no revision.
func (v *virtualFlags) fill(cmd *cobra.Command, r *adminapi.PutVirtualRequest, old *adminapi.Virtual) error {
	spec := old.VirtualSpec
	v.set(cmd, &spec)
	if old.Revision == 0 {
		r.VirtualSpec = spec
		return nil
	}

	changed := cmd.Flags().Changed
	changesItems := changed("tools") || changed("prompts") || changed("resources")
	if changesItems {
		// The list includes the stored items of other kinds.
		r.IfMatch = old.Revision
	}
	fields := make(cli.FieldPatch)
	fields.SetIf("title", spec.Title, changed("title"))
	fields.SetIf("instructions", spec.Instructions, changed("instructions"))
	fields.SetIf("items", spec.Items, changesItems)
	var err error
	r.Patch, err = fields.Encode()
	return err
}

// set applies the given flags to the spec.
func (v *virtualFlags) set(cmd *cobra.Command, to *adminapi.VirtualSpec) {
	if cmd.Flags().Changed("title") {
		to.Title = v.title
	}
	if cmd.Flags().Changed("instructions") {
		to.Instructions = v.instructions
	}
	v.renamed = nil
	v.replace(cmd, to, "tools", record.PatternTool, v.tools)
	v.replace(cmd, to, "prompts", record.PatternPrompt, v.prompts)
	v.replace(cmd, to, "resources", record.PatternResource, v.resources)
}

// replace replaces all items of one kind with those named by a flag. Items that already existed
// keep their name, title and description.
func (v *virtualFlags) replace(cmd *cobra.Command, to *adminapi.VirtualSpec, flag string, kind record.PatternKind, names []string) {
	if !cmd.Flags().Changed(flag) {
		return
	}
	old := to.Items
	to.Items = slices.DeleteFunc(slices.Clone(old), func(i adminapi.VirtualItem) bool { return strings.HasPrefix(i.Of, string(kind)+"/") })
	for _, name := range cli.Map(names, strings.TrimSpace) {
		item := adminapi.VirtualItem{Of: PatternOf(kind, name)}
		if i := slices.IndexFunc(old, func(i adminapi.VirtualItem) bool { return i.Of == item.Of || i.Of == string(kind)+"/"+name }); i >= 0 {
			item = old[i]
		} else if kind == record.PatternTool {
			item.Of = name // the cluster resolves shortened names
		}
		if !slices.Contains(to.Items, item) { // skip duplicates
			to.Items = append(to.Items, item)
		}
	}
	v.disambiguate(kind, to.Items)
}

// disambiguate renames each single tool or prompt whose name conflicts with an earlier item to its
// /mcp name, such as crm__search.
func (v *virtualFlags) disambiguate(kind record.PatternKind, items []adminapi.VirtualItem) {
	taken := make(map[string]string) // item pattern by name
	for i := range items {
		item := &items[i]
		pattern := item.Of
		if !strings.Contains(pattern, "/") { // as tools ls prints it
			pattern = PatternOf(kind, pattern)
		}
		of, err := record.ParsePattern(pattern)
		if err != nil || of.What != kind || kind == record.PatternResource || !of.One() {
			continue
		}
		name := cli.FirstNonEmpty(item.As, of.Name)
		if other, ok := taken[name]; ok && other != pattern && item.As == "" {
			name = mcpconn.WireName(of.Server, of.Name)
			item.As, v.renamed = name, append(v.renamed, name)
		}
		taken[name] = pattern
	}
}

// PatternOf converts the listed name of an item to a pattern. The name is SERVER__NAME, or server
// and URI for a resource.
func PatternOf(kind record.PatternKind, name string) string {
	prefix := string(kind) + "/"
	switch {
	case strings.HasPrefix(name, prefix):
		return name
	case kind == record.PatternResource:
		if alias, uri, ok := catalog.UnwrapURI(name); ok {
			return prefix + alias + "/" + uri
		}
		return prefix + strings.TrimPrefix(name, "gw://")
	default:
		return prefix + strings.Replace(name, "__", "/", 1)
	}
}

// putVirtual saves a virtual server with the request that fill derives from the stored server, which is
// empty if it does not exist. It then reports what clients see.
func putVirtual(ctx context.Context, a *cli.App, c *adminapi.Client, name string, ifRevision uint64, fill func(*adminapi.PutVirtualRequest, *adminapi.Virtual) error) error {
	var done cli.Change
	err := cli.RetryConflicts(ifRevision, func() error {
		old, info, err := c.Virtual(ctx, &adminapi.VirtualRequest{Name: name})
		if ifRevision != 0 {
			_, err = cli.DryRunChange("virtual server "+name, old.Revision, ifRevision, info, err)
		}
		creates := fault.Of(err) == fault.NotFound && ifRevision == 0
		if err != nil && !creates {
			return err
		}
		r := &adminapi.PutVirtualRequest{WriteOptions: cli.IdempotentWrite(), Name: name}
		r.IfMatch = ifRevision
		if err := fill(r, &old); err != nil {
			return err
		}
		receipt, info, err := c.PutVirtual(ctx, r)
		done = cli.NewChange(receipt, info)
		return err
	})
	if err != nil {
		return err
	}
	err = a.Show(cli.NamedChange{Name: name, Change: done}, func(p *cli.Page) {
		p.Line("saved virtual server %s  revision %d  index %d", name, done.Revision, done.Index)
	})
	if err != nil {
		return err
	}
	v, _, err := c.Virtual(ctx, &adminapi.VirtualRequest{Name: name})
	if err != nil { // the server is saved; the notes are optional
		return nil
	}
	a.Note("clients see %s", virtualSize(v))
	if v.Tools+v.Prompts+v.Resources > 0 {
		a.Note("to connect a client: mcpraft connect CLIENT --server %s", name)
	}
	for _, left := range v.Left {
		a.Note("%s: %s", left.Of, left.Why)
	}
	for _, warning := range v.ClientWarnings {
		a.Note("warning: %s", warning)
	}
	return nil
}

// virtualSize summarizes the items that clients see in a virtual server.
func virtualSize(v adminapi.Virtual) string {
	var has []string
	if v.Tools > 0 {
		has = append(has, fmt.Sprintf("%s (about %d tokens)", cli.Plural(v.Tools, "tool"), v.Tokens))
	}
	if v.Prompts > 0 {
		has = append(has, cli.Plural(v.Prompts, "prompt"))
	}
	if v.Resources > 0 {
		has = append(has, cli.Plural(v.Resources, "resource"))
	}
	return cli.FirstNonEmpty(strings.Join(has, ", "), "nothing yet")
}

func newVirtualKind(a *cli.App) cli.Kind[adminapi.Virtual] {
	return cli.Kind[adminapi.Virtual]{
		Noun:     "virtual server",
		Parent:   "virtual",
		Sample:   "support",
		ListHelp: cli.Help{Short: "List the virtual servers"},
		ShowHelp: cli.Help{Short: "Show a virtual server and the items that clients see", Example: `  mcpraft virtual show support
  mcpraft virtual show support -o yaml > support.yaml`},
		RemoveHelp: cli.Help{Long: `Remove a virtual server. Its upstreams are not affected. Requests from its clients are
rejected. To remove it from a client's configuration, run: mcpraft connect CLIENT --undo`},
		List: cli.VirtualNames.List,
		Get: func(ctx context.Context, c *adminapi.Client, name string, o adminapi.ReadOptions) (adminapi.Virtual, adminapi.Info, error) {
			v, info, err := c.Virtual(ctx, &adminapi.VirtualRequest{ReadOptions: o, Name: name})
			return v, info, orUpstream(ctx, c, name, err)
		},
		RemoveOp: adminapi.OpRemoveVirtual,
		Remove: func(ctx context.Context, c *adminapi.Client, name string, o adminapi.WriteOptions) (adminapi.Receipt, adminapi.Info, error) {
			receipt, info, err := c.RemoveVirtual(ctx, &adminapi.RemoveVirtualRequest{WriteOptions: o, Name: name})
			return receipt, info, orUpstream(ctx, c, name, err)
		},
		Name:   cli.VirtualNames.Name,
		Header: []string{"NAME", "TITLE", "TOOLS", "PROMPTS", "RESOURCES", "TOKENS", "REVISION"},
		Row: func(v adminapi.Virtual) []string {
			return []string{
				v.Name, v.Title, strconv.Itoa(v.Tools), strconv.Itoa(v.Prompts), strconv.Itoa(v.Resources), strconv.Itoa(v.Tokens),
				strconv.FormatUint(v.Revision, 10),
			}
		},
		Detail: func(ctx context.Context, c *adminapi.Client, p *cli.Page, v adminapi.Virtual) {
			showVirtual(p, v, publicPrefix(ctx, c))
		},
	}
}

// noteAll prints the node's warnings about a server that is disabled or removed.
func noteAll(a *cli.App, lists ...[]string) {
	for _, text := range slices.Concat(lists...) {
		a.Note("%s", text)
	}
}

// orUpstream adds a hint to a virtual-server-not-found error if an upstream has that name.
func orUpstream(ctx context.Context, c *adminapi.Client, name string, err error) error {
	if fault.Of(err) != fault.NotFound {
		return err
	}
	if _, _, other := c.Upstream(ctx, &adminapi.UpstreamRequest{Alias: name}); other != nil {
		return err
	}
	return fault.As(err).WithHint("this is an upstream; run: mcpraft upstreams show %s", name)
}

// publicPrefix returns the path of the cluster's public URL, or "" if the caller cannot read it.
func publicPrefix(ctx context.Context, c *adminapi.Client) string {
	status, _, err := c.Status(ctx, &adminapi.StatusRequest{Consistency: adminapi.Any})
	if err != nil {
		return ""
	}
	return weburl.Prefix(status.PublicURL)
}

func showVirtual(p *cli.Page, v adminapi.Virtual, prefix string) {
	p.Fields(
		[2]string{"name", v.Name},
		[2]string{"title", cli.FirstNonEmpty(v.Title, "-")},
		[2]string{"instructions", cli.FirstNonEmpty(mcpconn.FirstLine(v.Instructions), "inherited from its upstreams")},
		[2]string{"endpoint", prefix + cli.Endpoint{Server: v.Name}.Path()},
		[2]string{"clients see", virtualSize(v)},
		[2]string{"created", cli.FormatTime(v.Created)},
		[2]string{"updated", cli.FormatTime(v.Updated)},
		[2]string{"revision", strconv.FormatUint(v.Revision, 10)},
	)
	for _, warning := range v.ClientWarnings {
		p.Line("warning: %s", warning)
	}
	if len(v.Shown) > 0 {
		p.Line("")
		var rows [][]string
		for _, i := range v.Shown {
			rows = append(rows, []string{i.Name, i.Kind, i.Server, i.Own})
		}
		p.Table([]string{"SHOWN", "KIND", "UPSTREAM", "UPSTREAM NAME"}, rows)
	}
	if len(v.Left) > 0 {
		p.Line("")
		var rows [][]string
		for _, i := range v.Left {
			rows = append(rows, []string{i.Of, i.Why})
		}
		p.Table([]string{"EXCLUDED", "REASON"}, rows)
	}
}
