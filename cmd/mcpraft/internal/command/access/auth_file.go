package access

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/text/notation"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// MaxAccessFile limits a rules file to the maximum request size.
const MaxAccessFile = adminapi.MaxBodyBytes

// An AccessFile holds all access rules of a cluster, or all rules of some kinds.
type AccessFile struct {
	Mode         string             `json:"mode,omitempty"`
	Disclose     *bool              `json:"disclose,omitempty"`
	MaxStaleness *adminapi.Duration `json:"max_staleness,omitempty"`
	Roles        []accessRole       `json:"roles"`
	Grants       []accessGrant      `json:"grants"`
	Blocks       []accessBlock      `json:"blocks"`
}

type accessRole struct {
	Name        string   `json:"name"`
	Description string   `json:"description,omitempty"`
	Permissions []string `json:"permissions"`
	Resources   []string `json:"resources"`
	When        string   `json:"when,omitempty"`
}

type accessGrant struct {
	Subject string   `json:"subject"`
	Role    string   `json:"role"`
	On      []string `json:"on,omitempty"`
	Scopes  []string `json:"scopes,omitempty"`
	Expires endTime  `json:"expires,omitzero"`

	Also []accessGrantPart `json:"also,omitempty"`
}

type accessGrantPart struct {
	On      []string `json:"on,omitempty"`
	Scopes  []string `json:"scopes,omitempty"`
	Expires endTime  `json:"expires,omitzero"`
}

type accessBlock struct {
	Subject string  `json:"subject"`
	Reason  string  `json:"reason,omitempty"`
	Until   endTime `json:"until,omitzero"`
}

// An endTime is the time at which a grant or a block ends.
type endTime struct{ adminapi.Time }

// UnmarshalText accepts a time with a zone, or a date, which means 00:00 UTC on that day.
func (e *endTime) UnmarshalText(text []byte) error {
	t, err := time.Parse(time.DateOnly, string(text))
	if err != nil {
		t, err = notation.ParseTime(string(text), time.Now())
	}
	if err != nil {
		return err
	}
	if e.Time = adminapi.TimeOf(t); e.Time <= 0 { // the zero Time means "never"
		return fmt.Errorf("invalid time %q: must be after 1970", text)
	}
	return nil
}

// fileOf converts a cluster's access rules to file form, omitting built-in roles.
func fileOf(all adminapi.Access) AccessFile {
	f := AccessFile{
		Mode: all.Mode, Disclose: &all.Disclose, MaxStaleness: &all.MaxStaleness,
		Roles: []accessRole{}, Grants: []accessGrant{}, Blocks: []accessBlock{},
	}
	for _, r := range all.Roles {
		if !r.BuiltIn {
			f.Roles = append(f.Roles, accessRole{r.Name, r.Description, r.Permissions, r.Resources, r.When})
		}
	}
	for _, g := range all.Grants {
		also := cli.Map(g.Also, func(p adminapi.GrantPart) accessGrantPart { return accessGrantPart{p.On, p.Scopes, endTime{p.Expires}} })
		f.Grants = append(f.Grants, accessGrant{g.Subject, g.Role, g.On, g.Scopes, endTime{g.Expires}, also})
	}
	for _, b := range all.Blocks {
		f.Blocks = append(f.Blocks, accessBlock{b.Subject, b.Reason, endTime{b.Until}})
	}
	return f
}

// change returns the change that makes the cluster's rules match f.
func (f *AccessFile) change() adminapi.AccessChange {
	var to adminapi.AccessChange
	if f.Mode != "" || f.Disclose != nil || f.MaxStaleness != nil {
		to.Settings = &adminapi.AccessSettingsChange{Mode: f.Mode, Disclose: f.Disclose, MaxStaleness: f.MaxStaleness}
	}
	for kind, given := range map[string]bool{"roles": f.Roles != nil, "grants": f.Grants != nil, "blocks": f.Blocks != nil} {
		if given {
			to.Only = append(to.Only, kind)
		}
	}
	for _, r := range f.Roles {
		to.Roles = append(to.Roles, adminapi.RoleSpec{Name: r.Name, Permissions: r.Permissions, Resources: r.Resources, When: r.When, Description: r.Description})
	}
	for _, g := range f.Grants {
		spec := adminapi.GrantSpec{Subject: subjectOf(g.Subject), Role: g.Role, On: g.On, Scopes: g.Scopes, Expires: g.Expires.Time}
		for _, p := range g.Also {
			spec.Also = append(spec.Also, adminapi.GrantPart{On: p.On, Scopes: p.Scopes, Expires: p.Expires.Time})
		}
		to.Grants = append(to.Grants, spec)
	}
	for _, b := range f.Blocks {
		to.Blocks = append(to.Blocks, adminapi.BlockSpec{Subject: subjectOf(b.Subject), Reason: b.Reason, Until: b.Until.Time})
	}
	return to
}

func newAccessExportCommand(a *cli.App) *cobra.Command {
	var read cli.ReadFlags
	cmd := &cobra.Command{
		Use:   "export",
		Short: "Print the access rules in the older format; prefer mcpraft export",
		Long: `Print the access mode and all roles, grants and blocks as a file for mcpraft auth apply. The
roles of API tokens are not included; to list them, run mcpraft token ls.

For new files, use mcpraft export, which covers the whole configuration.`,
		Example: `  mcpraft auth export > access.yaml
  mcpraft auth apply access.yaml --dry-run`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			options, err := read.Options(cmd)
			if err != nil {
				return err
			}
			return a.WithClient(cmd, func(ctx context.Context, c *adminapi.Client) error {
				all, _, err := c.Access(ctx, &adminapi.AccessRequest{ReadOptions: options})
				if err != nil {
					return err
				}
				if a.Flags.Output == cli.FormatTable {
					a.Flags.Output = cli.FormatYAML
				}
				return a.Show(fileOf(all), nil)
			})
		},
	}
	read.Add(cmd)
	return cmd
}

func newAccessApplyCommand(a *cli.App) *cobra.Command {
	var flags changeFlags
	var ifRevision uint64
	cmd := &cobra.Command{
		Use:   "apply FILE",
		Short: "Apply access rules in the older format; prefer mcpraft apply",
		Long: `Replace the cluster's roles, grants and blocks with the contents of a YAML or JSON file ("-" is
standard input), and print the differences. The change is atomic. For example:

  mode: enforce
  roles:
    - name: crm-user
      permissions: [tools.call]
      resources: [server/crm, '!crm__delete_*']
  grants:
    - subject: group:corp#sales
      role: crm-user
  blocks: []

Each list must be complete: roles, grants and blocks that it does not include are removed. If
the file omits a whole list or the mode, that part is unchanged. mcpraft auth export prints a
file in this format.

For new files, use mcpraft apply, which covers the whole configuration.`,
		Example: `  mcpraft auth apply access.yaml --dry-run
  mcpraft auth apply access.yaml`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			var f AccessFile
			d := &cli.Document{Help: "mcpraft auth apply --help", Item: "- subject: group:corp#sales", Star: "resources: ['crm__*']"}
			var emptyConditions []string // role names
			d.Harmless = func(key string, sibling func(string) string) bool {
				if key == "when" {
					emptyConditions = append(emptyConditions, sibling("name"))
				}
				return slices.Contains([]string{"mode", "disclose", "max_staleness", "roles", "grants", "blocks", "until", "when"}, key)
			}
			err := d.Decode(a, args[0], MaxAccessFile, &f)
			if errors.Is(err, fs.ErrNotExist) {
				return fault.New(fault.NotFound, "file %s not found", args[0]).WithHint("to create the file from the current rules, run mcpraft auth export > access.yaml")
			}
			if err != nil {
				return err
			}
			to := f.change()
			if to.Settings == nil && len(to.Only) == 0 {
				return fault.New(fault.Invalid, "%s contains no roles, grants, blocks or mode", d.Path).WithHint("for an example file, see mcpraft auth apply --help")
			}
			to.DryRun, to.Force = flags.dryRun, flags.force
			return askRules(a, cmd, func(ctx context.Context, c *adminapi.Client) error {
				if !flags.force {
					if err := checkNewNames(ctx, c, d); err != nil {
						return err
					}
				}
				if len(emptyConditions) > 0 {
					all, _, err := c.Access(ctx, &adminapi.AccessRequest{})
					if err != nil {
						return err
					}
					for _, role := range emptyConditions {
						if !isUnconditional(all, role) {
							return fault.New(fault.Invalid, "%s: invalid when of role %s: must not be empty", d.Path, role).WithHint("give it a value, or remove it")
						}
					}
					ifRevision = cmp.Or(ifRevision, all.Revision)
				}
				err := changeRules(ctx, a, c, to, ifRevision)
				if e, ok := errors.AsType[*fault.Error](err); ok && fault.ReasonOf(e) == fault.ReasonInUse {
					e.Hint = "to remove the role, include a grants list in the file and omit the role's grants from it"
				}
				return d.Refused(err)
			})
		},
	}
	flags.add(cmd)
	cmd.Flags().Uint64Var(&ifRevision, "if-revision", 0, "apply only if the rules are at this `REVISION`")
	return cmd
}

// checkNewNames checks the names in d that the cluster does not store yet, so that an exported file
// can always be applied again.
func checkNewNames(ctx context.Context, c *adminapi.Client, d *cli.Document) error {
	if d.CheckNames(nil) == nil {
		return nil
	}
	all, _, err := c.Access(ctx, &adminapi.AccessRequest{})
	if err != nil {
		return err
	}
	var names []string
	for _, r := range all.Roles {
		names = append(names, r.Resources...)
	}
	for _, g := range all.Grants {
		for _, part := range g.Parts() {
			names = append(names, slices.Concat([]string{g.Subject}, part.On, part.Scopes)...)
		}
	}
	for _, b := range all.Blocks {
		names = append(names, b.Subject)
	}
	stored := make(map[string]bool, len(names))
	for _, name := range names {
		stored[name] = true
	}
	return d.CheckNames(stored)
}
