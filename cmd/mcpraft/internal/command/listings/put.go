package listings

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/kindcmd"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/text/savedfile"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

type putCommand struct {
	app            *cli.App
	settings       *pflag.FlagSet // one flag for each field of given
	given          record.Listing
	path, document string
	ifRevision     uint64
}

func newPutCommand(a *cli.App) *cobra.Command {
	p := &putCommand{app: a, settings: pflag.NewFlagSet("", pflag.ContinueOnError)}
	cmd := &cobra.Command{
		Use:   "put {NAME | -f FILE}",
		Short: "Create or update a listing",
		Long: `Create a listing, or update an existing listing. Settings that you omit are unchanged. To
remove a setting, give an empty value. With -f, the file replaces all settings.

Editors send no token to a registry, so they see only listings with --public. Anyone who can reach
the MCP port can read the name, title and description of such a listing, or its whole document.`,
		Example: `  mcpraft listings put tracker --server tracker --description 'Issues and sprints' --public
  mcpraft listings put billing --server billing --description Invoices --contact finance@example.org
  mcpraft listings put all --server '*' --description 'All company tools' --contact it@example.org`,
		Args: cobra.MaximumNArgs(1),
		RunE: p.run,
	}
	f, l := p.settings, &p.given
	f.StringVar(&l.Server, "server", "", "`NAME` of the upstream or virtual server, or * for all of a user's tools (empty: none)")
	f.StringVar(&p.document, "document", "", "server.json `FILE` of a server that does not use the gateway, instead of --server (empty: none)")
	f.StringVar(&l.Title, "title", "", "`TEXT` that users see as the name (empty: the name of the listing)")
	f.StringVar(&l.Description, "description", "", "`TEXT` of at most 100 characters (empty: the description in the document)")
	f.StringVar(&l.Contact, "contact", "", "`TEXT` that names whom to ask, such as 'Finance <finance@example.org>' (empty: none)")
	f.StringVar(&l.RequestURL, "request-url", "", "HTTPS `URL` at which users request access (empty: the contact)")
	cli.SubjectsVar(f, &l.VisibleTo, "visible-to", "show only to these comma-separated `SUBJECTS` (see mcpraft auth --help) or token/NAME (empty: all users)")
	f.BoolVar(&l.Public, "public", false, "also show to callers without a token, such as editors")
	f.StringVar(&l.Status, "status", "", "`STATUS`: active, deprecated, or deleted to notify mirrors (empty: active)")
	cmd.Flags().AddFlagSet(f)
	cmd.Flags().StringVarP(&p.path, "file", "f", "", "YAML or JSON `FILE` with one listing, as in mcpraft export, or - for standard input")
	cmd.Flags().Uint64Var(&p.ifRevision, "if-revision", 0, "save only if the listing exists at this `REVISION`")
	return cmd
}

func (p *putCommand) run(cmd *cobra.Command, args []string) error {
	if err := p.readDocument(); err != nil {
		return err
	}
	changes, err := kindcmd.ChangedFields(p.settings, &p.given, nil)
	switch {
	case err != nil:
		return err
	case p.path != "" && len(args)+len(changes) > 0:
		return cli.UsageError(cmd, errors.New("--file cannot be used with a name or with settings"))
	case p.path != "":
		return kindcmd.PutFile(p.app, cmd, record.ListingKind, p.path, p.ifRevision, p.warn)
	case len(args) == 0:
		return cli.UsageError(cmd, errors.New("a name or --file is required"))
	}
	var incomplete error
	if p.given.Server == "" && p.given.Document == "" {
		incomplete = cli.UsageError(cmd, fmt.Errorf("--server or --document is required to create listing %s", args[0]))
	}
	return p.app.WithClient(cmd, func(ctx context.Context, c *adminapi.Client) error {
		err := kindcmd.PutFields(ctx, p.app, c, record.ListingKind, args[0], p.ifRevision, changes, incomplete)
		if err == nil {
			p.warn(ctx, c, args[0])
		}
		return err
	})
}

func (p *putCommand) readDocument() error {
	if p.document == "" {
		return nil
	}
	text, err := p.app.ReadInput(p.document)
	if err != nil {
		return err
	}
	if text, err = savedfile.Text(text); err == nil {
		err = json.Unmarshal(text, &p.given.Document)
	}
	if err != nil {
		return fault.New(fault.Invalid, "cannot read %s: %v", cli.InputName(p.document), err).WithHint("--document takes a server.json file; for a listing in YAML, use --file")
	}
	return nil
}

// warn reports the likely errors in a saved listing.
func (p *putCommand) warn(ctx context.Context, c *adminapi.Client, name string) {
	o, _, _ := c.Object(ctx, record.ListingKind, name, adminapi.ReadOptions{}) // the listing is saved; the notes are optional
	for _, note := range o.Notes {
		p.app.Note("warning: %s", note)
	}
}
