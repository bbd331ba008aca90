package upstreams

import (
	"context"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/text/redact"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// An upstream has two places for headers. Without another credential, they are its credential. Otherwise
// they are its header credential. A header whose name suggests a key stands for an account, so it accompanies
// another credential only if one command gives both.

// A headerList is the content of a credential of kind header. Stored values cannot be read back, so a node
// copies those that stay.
type headerList struct {
	given []header
	kept  []string
	from  []string // the credentials that have the values of kept

	current string // the credential that has exactly this content, if known
}

func (l *headerList) has(name string) bool {
	return containsFold(l.kept, name) || containsFold(namesOf(l.given), name)
}

func (l *headerList) remove(name string) {
	if l.has(name) {
		l.kept = slices.DeleteFunc(l.kept, func(other string) bool { return strings.EqualFold(name, other) })
		l.given, l.current = slices.DeleteFunc(l.given, func(h header) bool { return strings.EqualFold(name, h.name) }), ""
	}
}

func (l *headerList) set(h header) {
	l.remove(h.name)
	l.given, l.current = append(l.given, h), ""
}

// readHeaders returns the content of the named credential. It is empty for an empty name.
func readHeaders(ctx context.Context, c *adminapi.Client, name string) (headerList, error) {
	if name == "" {
		return headerList{}, nil
	}
	stored, _, err := c.Credential(ctx, &adminapi.CredentialRequest{Name: name})
	if err != nil && fault.Of(err) != fault.NotFound {
		return headerList{}, err
	}
	if stored.Kind != record.CredentialHeader {
		return headerList{current: name}, nil
	}
	return headerList{kept: record.HeaderNames(stored.Header), from: []string{name}, current: name}, nil
}

// seal stores l under one of the managed names, unless old already has its content. It returns "" for an empty list.
// created is the revision of a new credential, or 0.
func (l *headerList) seal(ctx context.Context, c *adminapi.Client, managed []string, old string) (name string, created uint64, err error) {
	credential := headerCredential(l.given)
	switch {
	case l.current != "" || len(l.given)+len(l.kept) == 0:
		return l.current, 0, nil
	case len(l.kept) > 0:
		credential.Header, credential.KeepFrom = strings.Join(append(namesOf(l.given), l.kept...), ","), l.from
	case isSealedAs(ctx, c, managed, old, credential):
		return old, 0, nil
	}
	if name = spareName(managed, old); slices.Contains(l.from, name) { // a flag has selected it
		name = spareName(managed, name)
	}
	created, err = createCredential(ctx, c, name, credential)
	return name, created, err
}

// hasOtherCredential reports whether the upstream will have a credential besides its own headers.
func (s *upstreamSave) hasOtherCredential(spec *adminapi.UpstreamSpec) bool {
	return s.accounts != nil || spec.SecretRef != "" || spec.Credential != "" && !slices.Contains(managedCredentialNames(s.alias), spec.Credential)
}

// hasForeignHeaders reports whether an administrator maintains the header credential of spec separately.
func (s *upstreamSave) hasForeignHeaders(spec *adminapi.UpstreamSpec) bool {
	return spec.HeaderCredential != "" && !slices.Contains(managedFixedNames(s.alias), spec.HeaderCredential)
}

// credentialHeaderNames returns the headers that the other credential sets, as far as the caller can read them.
// For any others, the node resolves a conflict in the same way.
func (s *upstreamSave) credentialHeaderNames(ctx context.Context, c *adminapi.Client, spec *adminapi.UpstreamSpec) []string {
	switch l := s.accounts; {
	case l != nil && (l.key == "" || l.key == keyAsBasic):
		return []string{"Authorization"}
	case l != nil:
		return []string{l.key}
	case spec.Credential == "" || spec.SecretRef != "":
		return nil
	}
	stored, _, err := c.Credential(ctx, &adminapi.CredentialRequest{Name: spec.Credential})
	if err != nil || len(stored.Query) > 0 {
		return nil
	}
	return record.HeaderNames(stored.Header)
}

// arrangeHeaders returns the headers that become the credential of spec, and those that accompany it. It sets the
// fields of spec that do not depend on them. If other is set, the upstream has another credential, and own is empty.
func (s *upstreamSave) arrangeHeaders(ctx context.Context, c *adminapi.Client, old, spec *adminapi.UpstreamSpec) (own, fixed headerList, other bool, err error) {
	managed, other := managedCredentialNames(s.alias), s.hasOtherCredential(spec)
	own.current, fixed.current = cli.TextIf(slices.Contains(managed, spec.Credential), spec.Credential), spec.HeaderCredential
	if other && s.carryHeaders && slices.Contains(managed, old.Credential) {
		own.current = old.Credential
	}
	if len(s.headers)+len(s.unsetHeaders) == 0 && (!other || own.current == "") {
		return own, fixed, other, nil
	}
	if own, err = readHeaders(ctx, c, own.current); err == nil {
		fixed, err = readHeaders(ctx, c, fixed.current)
	}
	if err != nil {
		return own, fixed, other, fault.As(err).WithHint("the stored headers must be read to retain them; to remove them instead, add --unset header")
	}
	for _, name := range s.unsetHeaders {
		if !own.has(name) && !fixed.has(name) {
			s.app.Note("warning: %s has no sealed header %s", s.alias, name)
		}
		own.remove(name)
		fixed.remove(name)
	}
	var taken []string
	if other {
		taken = s.credentialHeaderNames(ctx, c, spec)
	}
	isKey := func(h header) bool {
		return !fixed.has(h.name) && (redact.IsKeyHeader(h.name) || containsFold(taken, h.name))
	}
	// A key can have any name. Scripts rely on it to replace a stored credential, unless the upstream has fixed headers.
	isPlain := old.HeaderCredential+spec.HeaderCredential == "" && !slices.Contains(managedAccountNames(s.alias), spec.Credential)
	replaces := func(h header) bool { return isKey(h) || isPlain && !redact.IsSetting(h.name, h.value) }
	if i := slices.IndexFunc(s.headers, replaces); i >= 0 && other && !s.withCredential {
		s.app.Note("the header %s replaces the credential %s; to send both, give --header together with --login, --personal-key, --credential or --secret", s.headers[i].name, spec.Credential+spec.SecretRef)
		other, spec.SecretRef = false, ""
	}
	if other {
		for _, name := range own.kept {
			if !isKey(header{name: name}) && !fixed.has(name) {
				fixed.kept, fixed.current = append(fixed.kept, name), ""
			}
		}
		fixed.from, own = append(fixed.from, own.from...), headerList{}
		cli.SetIf(&spec.Credential, "", slices.Contains(managed, spec.Credential))
	}
	for _, h := range s.headers {
		switch {
		case other && containsFold(taken, h.name):
			s.app.Note("warning: --header %s is not sent, because the credential of %s sets that header", h.name, s.alias)
		case !other && (spec.HeaderCredential == "" || s.hasForeignHeaders(spec) || own.has(h.name) || isKey(h)):
			own.set(h)
		default:
			fixed.set(h)
		}
	}
	for _, l := range []headerList{own, fixed} {
		if origin := s.newOrigin(old, spec); origin != "" && l.current == "" && len(l.kept) > 0 { // any of them can be a key for the old server
			err = fault.New(fault.Invalid, "cannot carry the sealed headers %s of %s to %s", strings.Join(l.kept, ", "), s.alias, origin).
				WithHint("give them again with --header, or remove them with --unset header")
		}
	}
	if fixed.current == "" && s.hasForeignHeaders(spec) {
		err = s.errForeignHeaders(spec)
	}
	return own, fixed, other, err
}

// newOrigin returns an origin that spec adds to an existing upstream, or "".
func (s *upstreamSave) newOrigin(old, spec *adminapi.UpstreamSpec) string {
	return new(spec.Record(s.alias)).NewOrigin(new(old.Record(s.alias)))
}

// confirmsMove reports whether spec has a new origin, and the command has given or named every key that
// spec retains. It fails for any other such key, before the discovery of a login can send the key.
func (s *upstreamSave) confirmsMove(old *adminapi.Upstream, spec *adminapi.UpstreamSpec) (bool, error) {
	origin := s.newOrigin(&old.UpstreamSpec, spec)
	if origin == "" {
		return false, nil
	}
	var flags []string
	retains := func(flag, name, was string) {
		if name != "" && name == was && !slices.Contains(s.restated, name) {
			flags = append(flags, "--"+flag+" "+name)
		}
	}
	if s.accounts == nil && old.Login == nil { // accounts have their own rule
		retains("credential", spec.Credential, old.Credential)
		retains("secret", spec.SecretRef, old.SecretRef)
	}
	if retains("header-credential", spec.HeaderCredential, old.HeaderCredential); len(flags) > 0 {
		return false, fault.New(fault.Invalid, "cannot send the stored key of %s to %s", s.alias, origin).
			WithHint("give that server's key with --header; or, to send it the stored key, add: %s", strings.Join(flags, " "))
	}
	return true, nil
}

func (s *upstreamSave) errForeignHeaders(spec *adminapi.UpstreamSpec) error {
	return fault.New(fault.Invalid, "cannot change the fixed headers of %s: it takes them from credential %s", s.alias, spec.HeaderCredential).
		WithHint("replace that credential with mcpraft credentials add, or use --unset header and give all headers with --header")
}

// saveHeaders stores the headers of the upstream, and names their credentials in spec. It returns the revisions
// of the credentials that it has created, even with an error.
func (s *upstreamSave) saveHeaders(ctx context.Context, c *adminapi.Client, old, spec *adminapi.UpstreamSpec) (created map[string]uint64, err error) {
	created = make(map[string]uint64)
	own, fixed, other, err := s.arrangeHeaders(ctx, c, old, spec)
	seal := func(l *headerList, managed []string, old string, field *string) {
		var revision uint64
		if *field, revision, err = l.seal(ctx, c, managed, old); revision != 0 {
			created[*field], s.keptHeaders = revision, append(s.keptHeaders, l.kept...)
		}
		if l.current == "" && len(l.kept) == 0 {
			s.restated = append(s.restated, *field)
		}
	}
	if s.keptHeaders = nil; err == nil && !other {
		seal(&own, managedCredentialNames(s.alias), old.Credential, &spec.Credential)
	}
	if err == nil {
		seal(&fixed, managedFixedNames(s.alias), old.HeaderCredential, &spec.HeaderCredential)
	}
	return created, err
}

// confirmHeaders runs after old was saved as the revision saved. A concurrent command chooses the same spare names,
// and may have removed or replaced a sealed credential. The credentials of old then have the only copy of their
// values, so confirmHeaders restores old, and reports a concurrent change.
func confirmHeaders(ctx context.Context, c *adminapi.Client, old *adminapi.Upstream, saved uint64, sealed map[string]uint64) error {
	for name, revision := range sealed {
		now, _, err := c.Credential(ctx, &adminapi.CredentialRequest{Consistency: adminapi.Linearizable, Name: name})
		if fault.Of(err) != fault.NotFound && (err != nil || now.Revision <= revision) { // reading needs another permission
			continue
		}
		r := &adminapi.PutUpstreamRequest{WriteOptions: cli.IdempotentWrite(), Alias: old.Alias, UpstreamSpec: old.UpstreamSpec}
		r.IfMatch, r.MoveCredentials = saved, true // back to their origin
		if _, _, err := c.PutUpstream(ctx, r); err != nil && fault.Of(err) != fault.Precondition {
			return fault.New(fault.Conflict, "another command has replaced the headers of %s, and its settings cannot be restored: %s", old.Alias, fault.As(err).Message).
				WithHint("set all of its headers again with --header")
		}
		return fault.New(fault.Precondition, "another command has changed the headers of %s at the same time", old.Alias).
			WithHint("check its revision with mcpraft upstreams show %s, and run the command again", old.Alias)
	}
	return nil
}

// replaceHint returns the flag with which the given headers would replace the credential that they begin to
// accompany, or "" if that does not apply.
func (s *upstreamSave) replaceHint(old, spec *adminapi.UpstreamSpec) string {
	if s.withCredential || len(s.headers) == 0 || old.HeaderCredential != "" || spec.HeaderCredential == "" || !s.hasOtherCredential(spec) {
		return ""
	}
	return "to replace the credential instead, add --unset " + cli.FirstNonEmpty(cli.TextIf(spec.SecretRef != "", "secret"), "credential")
}

// noteHeaders reports the stored headers that a saved change has carried over, and those that it has dropped
// without being told to. It must run before the credentials of old are removed.
func (s *upstreamSave) noteHeaders(ctx context.Context, c *adminapi.Client, old, spec *adminapi.UpstreamSpec) {
	if len(s.keptHeaders) > 0 {
		s.app.Note("%s still sends these headers with every user's calls: %s; to remove one, run: mcpraft upstreams set %[1]s --unset header=NAME", s.alias, strings.Join(s.keptHeaders, ", "))
	}
	if hint := s.replaceHint(old, spec); hint != "" {
		s.app.Note("%s still sends its credential %s, together with the headers; %s", s.alias, spec.Credential+spec.SecretRef, hint)
	}
	replaced := []string{cli.TextIf(old.Credential != spec.Credential, old.Credential), cli.TextIf(old.HeaderCredential != spec.HeaderCredential, old.HeaderCredential)}
	if s.unsetAllHeaders || replaced[0]+replaced[1] == "" {
		return
	}
	// Reading a credential needs another permission. On error, the note names too many headers or none.
	own, _ := readHeaders(ctx, c, spec.Credential)
	fixed, _ := readHeaders(ctx, c, spec.HeaderCredential)
	var lost []string
	for _, credential := range replaced {
		had, _ := readHeaders(ctx, c, credential)
		sealedHere := slices.Contains(append(managedCredentialNames(s.alias), old.HeaderCredential), credential)
		lost = append(lost, slices.DeleteFunc(had.kept, func(name string) bool {
			return own.has(name) || fixed.has(name) || containsFold(s.unsetHeaders, name) || containsFold(lost, name) || !sealedHere && redact.IsKeyHeader(name)
		})...)
	}
	if len(lost) > 0 {
		s.app.Note("%s no longer sends its stored values of these headers: %s; if the server needs one, pass it with --header, together with the flag of any other credential", s.alias, strings.Join(lost, ", "))
	}
}
