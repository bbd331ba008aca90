package upstreams

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/config"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/upstreams/ownsecret"
)

func newUpstreamsSetCommand(a *cli.App) *cobra.Command {
	var given adminapi.UpstreamSpec // only for parsing; given flags are applied to the stored upstream
	var more upstreamFlags
	var url string
	var fallbacks, unset []string
	cmd := &cobra.Command{
		Use:   "set NAME [-- PROGRAM [ARGUMENT…]]",
		Short: "Change individual fields of an MCP server",
		Long: `Change the specified fields of an MCP server. Other fields are preserved, including
concurrent changes by other users. The flags are the same as for add.
--unset resets a field to its default. It takes a flag name, or a single environment
variable, header or metadata key.

--header adds a header or replaces its value. The headers stay when the server gets a login
or another credential, except for keys such as Authorization and X-Api-Key. A new key in
--header replaces the credential, unless the command also gives that credential.

A stored key goes to a new origin only if the command gives it again, or names it with
--credential, --header-credential or --secret.

--login and its related flags change only the settings that they name. A new provider,
OAuth client, resource, origin or kind of account disconnects all accounts, so the command
asks for confirmation first.

--openapi replaces the operations of a REST API, and lists the changes. It retains the URLs,
the constants, the name of each method and path and, unless you give another, the selection.
It asks for confirmation before a name moves to another request. --dry-run shows a diff.
--unset set=NAME removes a constant.

For a package, and with a local mcpraft dev cluster, the line after "--" replaces the program
of a stdio server, and --env sets its individual environment variables. A package retains
its version, unless the line has an exact version. With mcpraft dev, --read, --write and
--allow-host replace the whole list in its sandbox.`,
		Example: `  mcpraft upstreams set search --request-timeout 5m
  mcpraft upstreams set search --url https://new.example/mcp --unset request-timeout
  mcpraft upstreams set tracker --header "Authorization: Bearer $API_KEY"
  mcpraft upstreams set github --env GITHUB_TOKEN --unset env=LOG_LEVEL`,
		Args:              cobra.MinimumNArgs(1),
		ValidArgsFunction: a.CompleteUpstreams,
		RunE: func(cmd *cobra.Command, args []string) error {
			args, program := splitProgram(cmd, args)
			if len(args) != 1 {
				return cli.UsageError(cmd, fmt.Errorf("expected one name, got %q: specify changes with flags, such as --url", args))
			}
			if len(program) == 0 && !changesAny(cmd) {
				return cli.UsageError(cmd, fmt.Errorf("no changes specified: pass a flag, such as --request-timeout 10m"))
			}
			metadata, err := cli.ParsePairs(cmd, "meta", more.metadata)
			if err != nil {
				return err
			}
			if slices.Contains(unset, "omit-resource") && !cmd.Flags().Changed("omit-resource") {
				_ = cmd.Flags().Set("omit-resource", "false") // a valid value
			}
			save, err := newUpstreamSave(a, cmd, &more, args[0], program)
			if err != nil {
				return err
			}
			save.keep = true
			api, err := newAPIImport(cmd, save, &more)
			if err != nil {
				return err
			}
			operation, err := readOperation(a, cmd.Flag("operation").Value.String())
			if err != nil {
				return err
			}
			fields := func(u *adminapi.UpstreamSpec) error {
				before := urlsOf(u)
				if err := setFields(cmd, u, unset, save); err != nil {
					return err
				}
				if cmd.Flags().Changed("url") {
					u.URL = url
				}
				followURL(cmd, u)
				if cmd.Flags().Changed("fallback-url") {
					u.FallbackURLs = fallbacks
				}
				if err := retainWeights(cmd, u, before); err != nil {
					return err
				}
				if cmd.Flags().Changed("forward-header") {
					u.ForwardHeaders = more.forward
				}
				if u.Metadata == nil {
					u.Metadata = make(map[string]string)
				}
				maps.Copy(u.Metadata, metadata)
				if err := replaceOperation(args[0], u, operation); err != nil {
					return err
				}
				if err := save.check(cmd, u); err != nil || api == nil {
					return err
				}
				return api.replaceOperations(u)
			}
			return a.WithClient(cmd, func(ctx context.Context, c *adminapi.Client) error {
				save.client = c
				if more.openAPI.dryRun {
					return api.preview(ctx, c, fields)
				}
				done, spec, err := save.edit(ctx, c, more.ifRevision, fields)
				if err != nil {
					return err
				}
				return save.show(ctx, c, done, spec, &more)
			})
		},
	}
	f := cmd.Flags()
	specFlags(f, &given)
	f.StringVar(&url, "url", "", "primary `URL` of the server")
	f.StringArrayVar(&fallbacks, "fallback-url", nil, "`URL` of a fallback or another replica, replacing all URLs except the first; repeatable")
	f.StringSliceVar(&unset, "unset", nil, "reset the field of this `FLAG` to its default, such as request-timeout, env=NAME, header=NAME or meta=KEY; repeatable")
	more.add(a, cmd)
	f.String("operation", "", "REST: JSON `FILE` with an operation that replaces the operation of the same name; - reads standard input")
	f.BoolVar(&more.openAPI.dryRun, "dry-run", false, "with --openapi or --slashes: show how the operations would change, and save nothing")
	f.Uint64Var(&more.ifRevision, "if-revision", 0, "update only if the upstream is at this `REVISION`")
	cmd.SetFlagErrorFunc(programFlagError)
	return cmd
}

// changesAny reports whether any flag that modifies the upstream was given.
func changesAny(cmd *cobra.Command) (changes bool) {
	cmd.LocalNonPersistentFlags().VisitAll(func(f *pflag.Flag) {
		changes = changes || f.Changed && f.Name != "wait" && f.Name != "yes" && f.Name != "if-revision" && f.Name != "force"
	})
	return changes
}

// setFields resets the fields in unset to their defaults, then sets the fields of u whose flags
// were given.
func setFields(cmd *cobra.Command, u *adminapi.UpstreamSpec, unset []string, save *upstreamSave) error {
	fields, defaults := pflag.NewFlagSet("", pflag.ContinueOnError), pflag.NewFlagSet("", pflag.ContinueOnError)
	specFlags(fields, u)
	specFlags(defaults, &adminapi.UpstreamSpec{Transport: record.TransportHTTP, Pin: "report", RequireSandbox: record.SandboxOff})
	save.unsetEnv, save.unsetHeaders, save.sandbox.unset, save.unsetAllHeaders = nil, nil, nil, false
	for _, name := range unset {
		flag, key, single := strings.Cut(name, "=")
		field := fields.Lookup(flag)
		switch {
		case flag == "env" && single:
			save.unsetEnv = append(save.unsetEnv, key)
		case sandboxFields[flag] != nil && !single:
			save.sandbox.unset = append(save.sandbox.unset, flag)
		case flag == "set" && single: // see apiImport.unsetConstants
			if !cmd.Flags().Changed("openapi") {
				return cli.UsageError(cmd, fmt.Errorf("--unset %s requires --openapi", name))
			}
		case flag == "meta" && single:
			delete(u.Metadata, key)
		case flag == "meta":
			u.Metadata = nil
		case flag == "fallback-url":
			u.FallbackURLs = nil
		case flag == "forward-header":
			u.ForwardHeaders = nil
		case flag == "header" && single:
			save.unsetHeaders = append(save.unsetHeaders, key)
		case flag == "header": // without fixed headers, it also removes a stored credential
			isOwn, isLogin := ownsecret.Headers.Is(save.alias, u.Credential), ownsecret.Login.Is(save.alias, u.Credential)
			cli.SetIf(&u.Credential, "", isOwn || !isLogin && u.HeaderCredential == "" && !save.unsetAllHeaders)
			u.HeaderCredential, save.unsetAllHeaders = "", true
		case flag == "login", flag == "personal-key":
			cli.SetIf(&u.Credential, "", ownsecret.Login.Is(save.alias, u.Credential))
		case name == "omit-resource": // the same as --omit-resource=false
		case flag == "resource":
			return cli.UsageError(cmd, errors.New("cannot unset --resource; to send no resource, use --omit-resource"))
		case slices.Contains(providerFlags, flag):
			return cli.UsageError(cmd, fmt.Errorf("cannot unset --%s alone; to discover all settings again, which disconnects all accounts, use --unset login with --login MODE", flag))
		case flag == "from":
			u.Origin = nil
		case flag == "server-ca":
			u.ServerCA = ""
		case flag == "client-cert" || flag == "client-key":
			u.ClientCredential = ""
		case field == nil || single:
			return cli.UsageError(cmd, fmt.Errorf("invalid --unset %q: must be a flag name, env=NAME, header=NAME or meta=KEY", name))
		default:
			if err := field.Value.Set(defaults.Lookup(flag).Value.String()); err != nil {
				return err
			}
		}
	}
	var err error
	cmd.Flags().Visit(func(given *pflag.Flag) {
		if field := fields.Lookup(given.Name); field != nil && err == nil {
			err = field.Value.Set(given.Value.String())
		}
	})
	return err
}

// edit reads the upstream, applies fields and saves those that have changed. ifRevision can be 0.
func (s *upstreamSave) edit(ctx context.Context, c *adminapi.Client, ifRevision uint64, fields func(*adminapi.UpstreamSpec) error) (done cli.Change, now adminapi.UpstreamSpec, err error) {
	err = cli.RetryConflicts(ifRevision, func() error {
		done, now, err = s.editOnce(ctx, c, ifRevision, fields)
		return err
	})
	return done, now, err
}

func (s *upstreamSave) editOnce(ctx context.Context, c *adminapi.Client, ifRevision uint64, fields func(*adminapi.UpstreamSpec) error) (done cli.Change, now adminapi.UpstreamSpec, err error) {
	old, info, err := c.Upstream(ctx, &adminapi.UpstreamRequest{Alias: s.alias})
	if err == nil && ifRevision != 0 {
		_, err = cli.DryRunChange("upstream "+s.alias, old.Revision, ifRevision, info, nil)
	}
	if err != nil {
		return done, now, err
	}
	now, err = cloneSpec(&old.UpstreamSpec)
	if err != nil {
		return done, now, err
	}
	if err := errors.Join(fields(&now), s.checkProgramWritable(&now)); err != nil {
		return done, now, err
	}
	if derivesLists(&old.UpstreamSpec, &now) {
		ifRevision = old.Revision
	}
	done, err = s.put(ctx, c, old, now, ifRevision)
	return done, now, err
}

// cloneSpec returns a copy of spec that shares nothing with it.
func cloneSpec(spec *adminapi.UpstreamSpec) (clone adminapi.UpstreamSpec, err error) {
	text, err := json.Marshal(spec)
	if err != nil {
		return clone, err
	}
	err = json.Unmarshal(text, &clone)
	return clone, err
}

// derivesLists reports whether now changes a list that is computed from the stored one. A patch replaces
// the whole list, so it must not follow a concurrent change.
func derivesLists(old, now *adminapi.UpstreamSpec) bool {
	sameOperation := func(a, b json.RawMessage) bool { return bytes.Equal(a, b) }
	return !slices.Equal(old.Weights, now.Weights) || !slices.EqualFunc(old.Operations, now.Operations, sameOperation)
}

// checkProgramWritable returns an error if the requested program or variables cannot be written for
// u.
func (s *upstreamSave) checkProgramWritable(u *adminapi.UpstreamSpec) error {
	switch {
	case !s.changesProgram():
		return nil
	case u.Transport == record.TransportClient:
		return fault.New(fault.Invalid, "cannot change the program of upstream %s: it runs in its clients", s.alias).
			WithHint("change the server's entry in each client's configuration")
	case u.Transport != record.TransportStdio:
		return fault.New(fault.Invalid, "upstream %s has a URL, not a program", s.alias).
			WithHint("for a URL, use --header; to replace it with a stdio server, run mcpraft upstreams rm %s, then add it again", s.alias)
	case s.file == "":
		return fault.New(fault.Unsupported, "cannot change the program of upstream %s: it is defined in the nodes' configuration, under upstreams.commands.%s or in upstreams.command_file", s.alias, u.Command).
			WithStep(fault.StepConfigure).
			WithHint("change command, args, env, env_files or sandbox there, then run: mcpraft config reload")
	}
	commands, err := config.ReadCommands(s.file)
	if _, ok := commands[u.Command]; ok || len(s.program) > 0 {
		return nil
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return fault.New(fault.NotFound, "command %s of upstream %s not found in %s", u.Command, s.alias, s.file).
		WithHint("change it in the configuration that you passed to mcpraft dev, or specify the program again after --")
}
