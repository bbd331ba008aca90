package upstreams

import (
	"cmp"
	"path"
	"reflect"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/net/oauth"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/upstreams/ownsecret"
)

// planLogin stores the credential for the upstream's accounts. It updates the current credential if the tokens still go
// to the same server, so that users stay connected. Otherwise it starts a new login.
func (s *upstreamSave) planLogin() error {
	change, next := s.given.Login, s.next
	if change == nil {
		return nil
	}
	current, err := s.currentLogin()
	if err != nil {
		return err
	}
	to := next.Record(next.Alias)
	name, base := current.Name, adminapi.CredentialOf(&current).CredentialSpec
	isNew := !current.HasConnections() || current.Login.Unpinned(&to) != "" || s.changesPath(&current, &to)
	if isNew {
		staysExchange := cmp.Or(change.Mode, adminapi.LoginExchange) == adminapi.LoginExchange
		if current.UsesIDJAG() && staysExchange && change.ClientID == "" {
			return fault.New(fault.Invalid, "cannot move upstream %s without the client of its token exchange", next.Alias).
				WithHint("add --login exchange --client-id ID --client-secret-file FILE").AtField("secrets.login.client_id")
		}
		base = adminapi.CredentialSpec{Login: &adminapi.LoginSpec{Origins: to.Origins()}}
		name, err = s.nameFor(ownsecret.Login, s.isDeclared)
		if err != nil {
			return err
		}
	}
	content, err := ownsecret.LoginCredential(change, next.Alias, &next.UpstreamSpec, base)
	if err != nil {
		return err
	}
	if content.Kind == record.CredentialLogin && !s.isOwn(ownsecret.Login, name) { // several upstreams can share it
		content.Login.Upstream = path.Base(path.Dir(base.Login.RedirectURL))
	}
	next.Credential = name
	next.SecretRef = ""
	if next.Transport == record.TransportStdio {
		next.SessionMode = cmp.Or(next.SessionMode, record.ModePerPrincipal)
	}
	return s.storeLogin(name, content, isNew)
}

// currentLogin returns the credential whose settings the request changes, or the zero value. A request without
// a mode also applies to a login with another name, such as a declared login.
func (s *upstreamSave) currentLogin() (record.Credential, error) {
	name := s.next.Credential
	adjusts := name != "" && s.given.Login.Mode == ""
	if !adjusts && !s.isOwn(ownsecret.Login, name) {
		return record.Credential{}, nil
	}
	if err := s.p.Call.CheckAllowed(adminapi.OpPutCredential.String(), operation.CredentialNamed(name)); err != nil {
		return record.Credential{}, err
	}
	return operation.Optional(s.p.View.Credential(0, name))
}

// changesPath reports whether to has a URL that the accounts of login were not connected for. A token
// exchange without a client has no accounts.
func (s *upstreamSave) changesPath(login *record.Credential, to *record.Upstream) bool {
	hasAccounts := login.Kind != record.CredentialExchange || login.UsesIDJAG()
	return hasAccounts && len(oauth.Uncovered(login.Resource, s.old.URLs(), to.URLs())) > 0
}

// isDeclared reports whether an owner's files declare a credential. Their next apply needs its accounts.
func (s *upstreamSave) isDeclared(credential string) (bool, error) {
	owned, err := s.p.View.Ownership(0, credentialID(credential))
	return owned.Owner != "", err
}

// storeLogin writes the credential of a login. If isNew is set, it retains nothing of a credential of that name.
func (s *upstreamSave) storeLogin(name string, content adminapi.NewCredential, isNew bool) error {
	p := s.p
	if IsDiscovered(&content.CredentialSpec) {
		content.Login.HeaderCredential = s.next.HeaderCredential
	}
	content.Login.Disconnect = s.given.Disconnect
	sent := s.next.Record(s.next.Alias)
	sent.Credential = ""
	if err := checkMovedCredentials(p.Ctx, p.NewCall(), s.next.WriteOptions, &sent); err != nil { // discovery sends the fixed headers
		return err
	}
	if isNew {
		if err := s.dropLogin(name, content); err != nil {
			return err
		}
	}
	before, connected, err := credentialInUse(p.Ctx, p.NewCall(), name)
	if err != nil {
		return err
	}
	r, err := s.credentialStep(name, content)
	if err != nil {
		return err
	}
	r.MoveCredentials = true
	err = p.Run(adminapi.OpPutCredential, r)
	if err != nil && s.next.ServerCA != "" && fault.As(err).Details[oauth.DetailUntrusted] != "" { // the login trusts the upstream's CA only if it has to
		r.Login.ServerCA = s.next.ServerCA
		err = p.Run(adminapi.OpPutCredential, r)
	}
	if e := fault.As(err); e != nil && e.Details[adminapi.DetailDisconnects] != "" {
		return errDisconnects(s.next.Alias, e.Details[adminapi.DetailDisconnects])
	}
	if err != nil {
		return err
	}
	after, err := p.View.Credential(0, name)
	if err != nil {
		return err
	}
	if len(connected) > 0 && after.Login.Generation != before.Login.Generation {
		s.report.Disconnected = true
	}
	sameSettings := reflect.DeepEqual(adminapi.CredentialOf(&before).CredentialSpec, adminapi.CredentialOf(&after).CredentialSpec)
	if !sameSettings || content.Secret != "" {
		s.next.NewRevision = true
	}
	return nil
}

// dropLogin removes the credential that a new login replaces, if it exists. A replacement in place would retain
// its accounts for another server at the same origin.
func (s *upstreamSave) dropLogin(name string, replacement adminapi.NewCredential) error {
	p := s.p
	r, err := s.credentialStep(name, replacement)
	if err != nil || r.IfMatch == 0 {
		return err
	}
	if err := s.authorize(r); err != nil {
		return err
	}
	disconnects, err := s.confirmDisconnect(name)
	if err != nil {
		return err
	}
	old, connected, err := credentialInUse(p.Ctx, p.NewCall(), name)
	if err != nil {
		return err
	}
	outcome, err := p.Draft.Apply(&fsm.RemoveCredential{Name: name, IfRevision: old.Revision}, adminapi.OpRemoveCredential.String())
	if err := cmp.Or(err, outcome.Err()); err != nil {
		return err
	}
	s.h.revokeAfterCommit(p.Ctx, p.NewCall(), &old, connected)
	s.report.Disconnected = s.report.Disconnected || disconnects
	return nil
}

// confirmDisconnect reports whether accounts are connected to a credential. It fails if they are, and the
// request does not allow disconnecting them.
func (s *upstreamSave) confirmDisconnect(credential string) (bool, error) {
	_, connected, err := credentialInUse(s.p.Ctx, s.p.NewCall(), credential)
	if err != nil || len(connected) == 0 {
		return false, err
	}
	if !s.given.Disconnect {
		return true, errDisconnects(s.next.Alias, "login settings")
	}
	return true, nil
}

func errDisconnects(alias, changed string) error {
	return fault.New(fault.Conflict, "cannot change the %s of %s without disconnecting its accounts", changed, alias).
		WithHint("to disconnect them, set secrets.disconnect; to see them, run: mcpraft connections ls %s", alias).
		WithDetail(adminapi.DetailDisconnects, changed)
}
