package upstreams

import (
	"cmp"
	"context"
	"errors"
	"reflect"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// put saves spec and its secrets in one request. With s.keep, the request has only the differences from old. Otherwise
// it replaces old if ifRevision is not 0. If the cluster rejects it, put restores the program in the command file.
func (s *upstreamSave) put(ctx context.Context, c *adminapi.Client, old adminapi.Upstream, spec adminapi.UpstreamSpec, ifRevision uint64) (cli.Change, error) {
	secrets, err := s.secrets(&old.UpstreamSpec, &spec)
	if err != nil {
		return cli.Change{}, err
	}
	restoreProgram := func() error { return nil }
	if s.changesProgram() {
		if len(s.program) > 0 {
			spec.Origin = nil // the entry no longer describes it
		}
		if len(s.program) > 0 || !ownsCommand(s.alias, spec.Command) {
			spec.Command = s.alias
		}
		restoreProgram, err = s.writeProgram(old.Command, spec.Command)
		if err != nil {
			return cli.Change{}, err
		}
	}
	spec.HostHeader = cmp.Or(s.host, spec.HostHeader)
	spec.ServerCA = cmp.Or(s.ca, spec.ServerCA)
	receipt, info, err := s.send(ctx, c, &old.UpstreamSpec, &spec, secrets, ifRevision)
	if fault.Of(err) == fault.OutcomeUnknown {
		return cli.Change{}, err
	}
	if err != nil {
		return cli.Change{}, errors.Join(withMoveHint(err, &spec), restoreProgram())
	}
	if receipt.Trial != nil {
		for _, warning := range receipt.Trial.Warnings {
			s.app.Note("warning: %s", warning)
		}
	}
	if receipt.Secrets != nil {
		noteAll(s.app, receipt.Secrets.Notes)
		s.disconnected = receipt.Secrets.Disconnected
	}
	if s.launch != nil {
		s.notePackage(ctx, c, &old.UpstreamSpec, &spec)
	}
	if s.accounts != nil {
		s.readPinned(ctx, c)
	}
	dropUnusedProgram(ctx, s.app, c, old, spec)
	return cli.NewChange(receipt, info), nil
}

// secrets returns the changes of the command to the upstream's own credentials.
func (s *upstreamSave) secrets(old, spec *adminapi.UpstreamSpec) (_ *adminapi.UpstreamSecrets, err error) {
	secrets := secretsOf(s.headers)
	secrets.KeepCredential = s.keep && s.withCredential && len(s.headers) > 0
	secrets.RemoveHeaders = slices.Clone(s.unsetHeaders)
	if s.unsetAllHeaders {
		secrets.RemoveHeaders = append(secrets.RemoveHeaders, adminapi.AllHeaders)
	}
	secrets.Certificate = s.keyPair
	secrets.Disconnect = s.confirmed
	if old.Transport != "" {
		secrets.Move = s.restated
	}
	if s.accounts != nil {
		secrets.Login, err = s.accounts.change(spec.Transport)
		if err != nil {
			return nil, err
		}
	}
	if s.launch != nil {
		s.addVariables(old, secrets)
	}
	return secrets, nil
}

// send makes the request of put. It repeats the request with each confirmation that the node needs and the user gives.
func (s *upstreamSave) send(ctx context.Context, c *adminapi.Client, old, spec *adminapi.UpstreamSpec, secrets *adminapi.UpstreamSecrets, ifRevision uint64) (adminapi.Receipt, adminapi.Info, error) {
	r, err := s.request(old, spec, secrets, ifRevision)
	if err != nil {
		return adminapi.Receipt{}, adminapi.Info{}, err
	}
	receipt, info, err := putUpstream(ctx, c, r, s.changesProgram() || s.newCommand)
	if err == nil {
		return receipt, info, nil
	}
	details := fault.As(err).Details
	switch {
	case details[adminapi.DetailMoves] != "" && spec.Package != "" && s.force && !s.movesSecrets:
		s.app.Note("warning: --force gives the stored secrets and any users' files of %s to %s", s.alias, spec.Package)
		s.movesSecrets = true
	case details[adminapi.DetailDisconnects] != "" && !secrets.Disconnect:
		secrets.Disconnect = true
		if confirmed, err := s.request(old, spec, secrets, ifRevision); err == nil {
			_, _ = s.app.PreviewChange(ctx, c, confirmed) // the change itself reports any error
		}
		if err := s.confirmDisconnect(details[adminapi.DetailDisconnects]); err != nil {
			return receipt, info, err
		}
	default:
		return receipt, info, err
	}
	return s.send(ctx, c, old, spec, secrets, ifRevision)
}

// confirmDisconnect asks whether the change of a setting may disconnect all accounts.
func (s *upstreamSave) confirmDisconnect(changed string) error {
	if err := s.app.Confirm("change the "+changed+" of "+s.alias+" and disconnect all of its accounts", s.alias, false); err != nil {
		return fault.New(fault.Invalid, "%s", fault.As(err).Message).
			WithHint("add --yes to confirm; to see the accounts, run: mcpraft connections ls %s", s.alias)
	}
	return nil
}

func (s *upstreamSave) request(old, spec *adminapi.UpstreamSpec, secrets *adminapi.UpstreamSecrets, ifRevision uint64) (_ *adminapi.PutUpstreamRequest, err error) {
	body := adminapi.PutUpstreamRequest{Alias: s.alias, UpstreamSpec: *spec}
	replaces := !s.keep && ifRevision != 0 // the node then removes the credentials of the former upstream
	if replaces || !isEmpty(secrets) {
		body.Secrets = secrets
	}
	r := &body
	if s.keep {
		r = &adminapi.PutUpstreamRequest{Alias: s.alias}
	}
	r.WriteOptions = cli.IdempotentWrite()
	r.IfMatch = ifRevision
	r.NewRevision = s.newRevision
	r.MoveCredentials = s.movesSecrets
	if s.keep && len(spec.Operations) > 0 { // a patch omits unchanged operations, so their digest must stay
		body.OperationsDigest = old.OperationsDigest
	}
	if s.keep {
		r.Patch, err = adminapi.Changes(old, &body)
	}
	return r, err
}

func isEmpty(secrets *adminapi.UpstreamSecrets) bool {
	rest := *secrets
	if len(rest.Variables) == 0 {
		rest.Variables = nil
	}
	return reflect.ValueOf(rest).IsZero()
}

// withMoveHint names the flags that confirm a new origin, if err asks for that.
func withMoveHint(err error, spec *adminapi.UpstreamSpec) error {
	moved := fault.As(err).Details[adminapi.DetailMoves]
	if moved == "" || spec.Package != "" {
		return err
	}
	var flags []string
	for name := range strings.SplitSeq(moved, ",") {
		switch name {
		case spec.Credential:
			flags = append(flags, "--credential "+name)
		case spec.HeaderCredential:
			flags = append(flags, "--header-credential "+name)
		case spec.SecretRef:
			flags = append(flags, "--secret "+name)
		default: // the command replaces that credential, and no flag can name it
			return err
		}
	}
	return fault.As(err).WithHint("give that server's key with --header, or remove the stored headers with --unset header; to send it the stored key, add: %s", strings.Join(flags, " "))
}

// patchUpstream changes some fields of an upstream. ifRevision can be 0.
func patchUpstream(ctx context.Context, c *adminapi.Client, alias string, fields cli.FieldPatch, ifRevision uint64) (adminapi.Receipt, adminapi.Info, error) {
	patch, err := fields.Encode()
	if err != nil {
		return adminapi.Receipt{}, adminapi.Info{}, err
	}
	r := &adminapi.PutUpstreamRequest{WriteOptions: cli.IdempotentWrite(), Alias: alias}
	r.Patch = patch
	r.IfMatch = ifRevision
	return c.PutUpstream(ctx, r)
}
