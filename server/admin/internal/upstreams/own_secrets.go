package upstreams

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/text/shell"
	"github.com/mcpraft/mcpraft/server/admin/internal/objects"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/upstreams/ownsecret"
)

// saveUpstream stores an upstream. If the request can affect the upstream's own credentials, they change in the same
// transaction. A PUT without secrets replaces only the upstream.
func (h *Handlers) saveUpstream(ctx context.Context, c *operation.Call, r *adminapi.PutUpstreamRequest) (adminapi.Receipt, adminapi.Info, error) {
	resetOmitted(r)
	affectsSecrets, err := affectsOwnSecrets(ctx, c, r)
	if err != nil {
		return adminapi.Receipt{}, adminapi.Info{}, err
	}
	if !affectsSecrets {
		receipt, info, err := h.putUpstream(ctx, c, r)
		receipt.Trial = trialReport(c)
		return receipt, info, err
	}
	var save *upstreamSave
	outcome, info, err := h.transact(ctx, c, r.WriteOptions, r, func(p *objects.Planner) error {
		save = newUpstreamSave(h, p, r)
		return save.plan()
	})
	if err != nil {
		return adminapi.Receipt{}, info, err
	}
	receipt := operation.ReceiptOf(outcome)
	if save != nil && !save.isWritten && !outcome.Replayed {
		receipt = adminapi.Receipt{Revision: save.old.Revision, Time: adminapi.TimeAt(save.old.Updated)}
	}
	if save != nil && (save.report.Disconnected || len(save.report.Notes) > 0) {
		receipt.Secrets = &save.report
	}
	receipt.Trial = trialReport(c)
	info.Revision = receipt.Revision
	return receipt, info, nil
}

// resetOmitted spells out the defaults in a patched request. A PUT retains these fields if it omits them, whereas
// a merged patch lacks them only after a reset.
func resetOmitted(r *adminapi.PutUpstreamRequest) {
	if r.Patch != "" {
		spellDefaults(&r.UpstreamSpec)
	}
}

// spellDefaults sets the fields that a request would otherwise leave unchanged.
func spellDefaults(spec *adminapi.UpstreamSpec) {
	spec.Pin = cmp.Or(spec.Pin, "report")
	spec.RequireSandbox = cmp.Or(spec.RequireSandbox, record.SandboxOff)
	spec.Cache = append([]adminapi.CacheRule{}, spec.Cache...)
	spec.Overrides = append([]record.ToolOverride{}, spec.Overrides...)
}

// affectsOwnSecrets reports whether r has secrets, or is a patch that can leave a credential or a variable unused.
func affectsOwnSecrets(ctx context.Context, c *operation.Call, r *adminapi.PutUpstreamRequest) (bool, error) {
	if r.Secrets != nil || r.Patch == "" {
		return r.Secrets != nil, nil
	}
	view, _, err := c.View(ctx, adminapi.ReadOptions{}, adminapi.Linearizable)
	if err != nil {
		return false, err
	}
	defer view.Close()
	old, err := operation.Optional(view.Upstream(0, r.Alias))
	if err != nil {
		return false, err
	}
	next := r.Record(r.Alias)
	sameCredentials := old.Credential == next.Credential && old.SecretRef == next.SecretRef &&
		old.HeaderCredential == next.HeaderCredential && old.ClientCredential == next.ClientCredential
	return !sameCredentials || changesVariableUse(&old, &next), nil
}

// transact is like h.Transact, but adds the steps to the plan that c is already a step of.
func (h *Handlers) transact(ctx context.Context, c *operation.Call, o adminapi.WriteOptions, r operation.Request, steps func(*objects.Planner) error) (fsm.Outcome, adminapi.Info, error) {
	if p := objects.PlanOf(c); p != nil {
		return fsm.Outcome{}, adminapi.Info{}, steps(p)
	}
	return h.Transact(ctx, c, o, r, steps)
}

// An upstreamSave plans the change of one upstream and its own credentials. Each step is authorized and
// validated as the operation that it stands for.
type upstreamSave struct {
	h *Handlers
	p *objects.Planner

	next    *adminapi.PutUpstreamRequest // the step for the upstream, which the other steps complete
	given   adminapi.UpstreamSecrets
	isPatch bool
	old     record.Upstream // the zero value for a new upstream

	isWritten bool // the upstream gets a new revision
	report    adminapi.SecretsReport
}

func newUpstreamSave(h *Handlers, p *objects.Planner, r *adminapi.PutUpstreamRequest) *upstreamSave {
	s := &upstreamSave{h: h, p: p, next: new(*r), isPatch: r.Patch != ""}
	if r.Secrets != nil {
		s.given = *r.Secrets
	}
	s.next.Secrets = nil
	s.next.Patch = ""
	s.next.IdempotencyKey = ""
	s.next.FallbackURLs = slices.Clone(r.FallbackURLs) // they are restored in place
	return s
}

func (s *upstreamSave) plan() error {
	s.p.Restated = slices.Clone(s.given.Move)
	steps := []func() error{s.readOld, s.planHeaders, s.planVariables, s.checkDeclaredKey, s.planCertificate, s.planLogin}
	for _, step := range steps {
		if err := step(); err != nil {
			return err
		}
	}
	if err := s.p.Run(adminapi.OpPutUpstream, s.next); err != nil {
		return err
	}
	saved, err := s.p.View.Upstream(0, s.next.Alias)
	if err != nil {
		return err
	}
	s.isWritten = saved.Revision != s.old.Revision
	if err := s.noteDroppedHeaders(); err != nil {
		return err
	}
	return s.removeUnused()
}

// readOld reads the upstream that the request replaces. It reports a conflict before any step contacts a server.
func (s *upstreamSave) readOld() (err error) {
	if err := record.ValidAlias(s.next.Alias); err != nil {
		return err
	}
	ctx, c := s.p.Ctx, s.p.NewCall()
	s.old, err = s.h.restoreUpstreamURLs(ctx, c, s.next)
	if err != nil {
		return err
	}
	if s.old.Revision != s.next.IfMatch {
		return s.p.Run(adminapi.OpPutUpstream, s.next) // the draft rejects it
	}
	return selectRunner(ctx, c, s.next)
}

func (s *upstreamSave) note(format string, args ...any) {
	s.report.Notes = append(s.report.Notes, fmt.Sprintf(format, args...))
}

// isOwn reports whether credential has a name of the given kind for this upstream.
func (s *upstreamSave) isOwn(kind ownsecret.Kind, credential string) bool {
	return kind.Is(s.next.Alias, credential)
}

// usedBefore reports whether the stored upstream refers to a credential.
func (s *upstreamSave) usedBefore(credential string) bool {
	return slices.Contains(s.old.References(), credentialID(credential))
}

func credentialID(name string) record.ObjectID {
	return record.ObjectID{Kind: record.KindCredential, Name: name}
}

// nameFor returns the name under which the upstream's credential of a kind is stored. That is its current name, or
// else the usual one. The other name applies only if another object would be affected, or if isTaken says so.
func (s *upstreamSave) nameFor(kind ownsecret.Kind, isTaken func(name string) (bool, error)) (string, error) {
	names := kind.Names(s.next.Alias)
	if s.usedBefore(names[1]) {
		slices.Reverse(names)
	}
	for _, name := range names {
		taken, err := s.hasOtherUsers(name)
		if err == nil && !taken && isTaken != nil {
			taken, err = isTaken(name)
		}
		if err != nil || !taken {
			return name, err
		}
	}
	return "", fault.New(fault.Conflict, "cannot store the secrets of %s: the credentials %s and %s are in use", s.next.Alias, names[0], names[1]).
		WithHint("store them under another name with mcpraft credentials add, and refer to that credential")
}

// hasOtherUsers reports whether any object besides the upstream refers to a credential.
func (s *upstreamSave) hasOtherUsers(credential string) (bool, error) {
	users, err := s.p.View.Referrers(credentialID(credential))
	self := record.ObjectID{Kind: record.KindUpstream, Name: s.next.Alias}
	return slices.ContainsFunc(users, func(user record.ObjectID) bool { return user != self }), err
}

// credentialStep returns the request that creates or replaces a credential.
func (s *upstreamSave) credentialStep(name string, content adminapi.NewCredential) (*adminapi.PutCredentialRequest, error) {
	stored, err := operation.Optional(s.p.View.Credential(0, name))
	if err != nil {
		return nil, err
	}
	r := &adminapi.PutCredentialRequest{Name: name, NewCredential: content}
	r.IfMatch = stored.Revision
	r.Override = s.next.Override
	return r, nil
}

// store writes a credential, and gives the upstream a new revision so that it is listed with the new values.
// If unchanged is set, store only authorizes the write, because the comparison must not test a stranger's guess.
func (s *upstreamSave) store(name string, content adminapi.NewCredential, unchanged bool) error {
	r, err := s.credentialStep(name, content)
	if err != nil {
		return err
	}
	if unchanged {
		return s.authorize(r)
	}
	if r.IfMatch != 0 && !s.usedBefore(name) {
		s.note("warning: replaced the unused credential %s", name)
	}
	s.next.NewRevision = true
	return s.p.Run(adminapi.OpPutCredential, r)
}

// checkDeclaredKey rejects a new key that would displace the credential that files give the upstream. That
// credential would retain the former key, and the next apply would bring it back.
func (s *upstreamSave) checkDeclaredKey() error {
	old, next := &s.old, s.next
	givesValues := len(s.given.Headers)+len(s.given.Variables) > 0
	if !givesValues || !next.Override || s.newDestination() != "" {
		return nil
	}
	owned, err := s.p.View.Ownership(0, record.ObjectID{Kind: record.KindUpstream, Name: next.Alias})
	if err != nil || owned.Owner == "" {
		return err
	}
	displaces := func(was, now string) bool {
		isUsed := was == next.Credential || was == next.HeaderCredential
		return was != "" && !isUsed && ownsecret.IsAny(next.Alias, now)
	}
	rejection := func(name string) *fault.Error {
		return fault.New(fault.Conflict, "cannot replace the key of %s: the files of owner %s give it %s, so the next apply would bring back the former key", next.Alias, owned.Owner, name).
			WithDetail(adminapi.DetailOwner, owned.Owner)
	}
	if displaces(old.SecretRef, next.Credential) {
		return rejection("the secret "+old.SecretRef).WithHint("replace the file of upstreams.secrets.%s on every node, or change the files", old.SecretRef)
	}
	for _, names := range [][2]string{{old.Credential, next.Credential}, {old.HeaderCredential, next.HeaderCredential}} {
		if !displaces(names[0], names[1]) {
			continue
		}
		stored, err := operation.Optional(s.p.View.Credential(0, names[0]))
		if err != nil {
			return err
		}
		if stored.Name != "" && !stored.HasConnections() {
			return rejection("the credential "+stored.Name).
				WithHint("%s", replaceHint(&stored))
		}
	}
	return nil
}

// replaceHint returns the next step for a credential whose values the request for an upstream cannot change.
func replaceHint(c *record.Credential) string {
	command := []string{"mcpraft", "credentials", "add", c.Name}
	switch c.Kind {
	case record.CredentialHeader:
		for _, name := range record.HeaderNames(c.Header) {
			command = append(command, "--header", name)
		}
	case record.CredentialVariables:
		for _, name := range c.Variables {
			command = append(command, "--variable", name)
		}
	default:
		return fmt.Sprintf("replace that credential with mcpraft credentials add --if-revision %d --force; to see its settings, run: mcpraft credentials show %s", c.Revision, c.Name)
	}
	return fmt.Sprintf("write all of its values to FILE, one per line, and run: %s --value-file FILE --if-revision %d --force", shell.Join(command...), c.Revision)
}

// authorize checks that the caller is allowed to make the write r.
func (s *upstreamSave) authorize(r *adminapi.PutCredentialRequest) error {
	return s.p.RunWith(adminapi.OpPutCredential, r, func(context.Context, *operation.Call) error { return nil })
}

func (s *upstreamSave) planCertificate() error {
	if s.given.Certificate == "" {
		return nil
	}
	name, err := s.nameFor(ownsecret.Certificate, nil)
	if err != nil {
		return err
	}
	stored, err := operation.Optional(s.p.View.Credential(0, name))
	if err != nil {
		return err
	}
	if stored.Name != "" && !s.usedBefore(name) { // it can be the only copy of a private key
		return fault.New(fault.Conflict, "cannot store the client certificate: credential %s already exists", name).
			WithHint("use it with --client-credential %s, or remove it: mcpraft credentials rm %[1]s", name)
	}
	current, _ := s.h.Keys.Open(record.PurposeCredential, []byte(name), stored.Secret) // on error, it differs
	s.next.ClientCredential = name
	content := adminapi.NewCredential{Kind: record.CredentialCertificate, Secret: s.given.Certificate}
	return atField("secrets.certificate", s.store(name, content, string(current) == s.given.Certificate))
}

// atField attributes the rejection of an invalid step to the part of the request that has caused the step.
func atField(path string, err error) error {
	if fault.Of(err) != fault.Invalid {
		return err
	}
	return fault.As(err).Clone().AtField(path)
}

// removeUnused removes the own credentials that the upstream has stopped using.
func (s *upstreamSave) removeUnused() error {
	unused, err := unusedOwnCredentials(s.p, &s.old)
	if err != nil {
		return err
	}
	for _, name := range unused {
		disconnects, err := s.confirmDisconnect(name)
		if err != nil {
			return err
		}
		removed, err := removeOwnCredential(s.p, name)
		if err != nil {
			return err
		}
		if !removed {
			s.note("credential %s is no longer used, but you are not allowed to remove it", name)
		}
		if removed && disconnects {
			s.report.Disconnected = true
		}
	}
	return nil
}
