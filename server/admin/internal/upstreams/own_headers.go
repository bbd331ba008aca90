package upstreams

import (
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/text/redact"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/upstreams/ownsecret"
)

// An upstream has two places for headers. Without another credential, they are its credential. Otherwise they are its
// header credential. A key stands for an account, so it accompanies another credential only if one request gives both.

const headersPath = "secrets.headers"

// A sealedHeader is a header of a credential.
type sealedHeader struct {
	adminapi.Header
	from string // the credential from which the value is retained; "" if the request gives it
}

// A headerList is the content of a credential of kind header.
type headerList struct {
	source  string // the credential that it was read from, or ""
	stored  []sealedHeader
	headers []sealedHeader
	edited  bool
}

func (l *headerList) has(name string) bool {
	return slices.ContainsFunc(l.headers, func(h sealedHeader) bool { return strings.EqualFold(h.Name, name) })
}

func (l *headerList) remove(name string) {
	l.edited = l.edited || l.has(name)
	l.headers = slices.DeleteFunc(l.headers, func(h sealedHeader) bool { return strings.EqualFold(h.Name, name) })
}

func (l *headerList) set(h sealedHeader) {
	l.remove(h.Name)
	l.headers = append(l.headers, h)
	l.edited = true
}

// retained returns the names of the headers whose values the request does not give, and their credentials.
func (l *headerList) retained() (names, credentials []string) {
	for _, h := range l.headers {
		if h.from == "" {
			continue
		}
		names = append(names, h.Name)
		if !slices.Contains(credentials, h.from) {
			credentials = append(credentials, h.from)
		}
	}
	return names, credentials
}

// arrangeLike gives the headers of l the order and the spelling that they have in stored, and puts new headers last.
// A rotation then leaves the credential as files declare it.
func (l *headerList) arrangeLike(stored []sealedHeader) {
	var arranged []sealedHeader
	for _, old := range stored {
		at := slices.IndexFunc(l.headers, func(h sealedHeader) bool { return strings.EqualFold(h.Name, old.Name) })
		if at < 0 {
			continue
		}
		h := l.headers[at]
		h.Name = old.Name
		arranged = append(arranged, h)
		l.headers = slices.Delete(l.headers, at, at+1)
	}
	l.headers = append(arranged, l.headers...)
}

// credential returns the content of l. It names the credentials of the retained values, so that the guard checks them.
func (l *headerList) credential() adminapi.NewCredential {
	var names, values []string
	for _, h := range l.headers {
		names = append(names, h.Name)
		values = append(values, h.Value)
	}
	_, from := l.retained()
	return adminapi.NewCredential{
		Kind:     record.CredentialHeader,
		Header:   strings.Join(names, ","),
		Secret:   strings.Join(values, "\n"),
		KeepFrom: from,
	}
}

// equals reports whether both lists have the same headers and values.
func (l *headerList) equals(other []sealedHeader) bool {
	for _, h := range l.headers {
		if !slices.ContainsFunc(other, func(o sealedHeader) bool { return o.Header == h.Header }) {
			return false
		}
	}
	return len(l.headers) == len(other)
}

// readHeaders returns the content of a credential. It is empty for an empty name, and for another kind.
// A value that cannot be opened is empty, so that a request can replace it.
func (h *Handlers) readHeaders(view *fsm.View, name string) (headerList, error) {
	list := headerList{source: name}
	if name == "" {
		return list, nil
	}
	stored, err := operation.Optional(view.Credential(0, name))
	if err != nil || stored.Kind != record.CredentialHeader {
		return list, err
	}
	secret, _ := h.Keys.Open(record.PurposeCredential, []byte(name), stored.Secret) // keepValues reports the error
	for _, header := range record.HeaderNames(stored.Header) {
		value, rest, _ := strings.Cut(string(secret), "\n")
		secret = []byte(rest)
		list.stored = append(list.stored, sealedHeader{adminapi.Header{Name: header, Value: value}, name})
	}
	list.headers = slices.Clone(list.stored)
	return list, nil
}

func (s *upstreamSave) removesAllHeaders() bool {
	return slices.Contains(s.given.RemoveHeaders, adminapi.AllHeaders)
}

// hasOtherCredential reports whether the upstream will have a credential besides its own headers.
func (s *upstreamSave) hasOtherCredential() bool {
	next := s.next
	return s.given.Login != nil || next.SecretRef != "" || next.Credential != "" && !s.isOwn(ownsecret.Headers, next.Credential)
}

// givesCredential reports whether the request itself sets the other credential, which no header then replaces.
func (s *upstreamSave) givesCredential() bool {
	newCredential := s.next.Credential != "" && s.next.Credential != s.old.Credential
	newSecret := s.next.SecretRef != "" && s.next.SecretRef != s.old.SecretRef
	return !s.isPatch || s.given.KeepCredential || s.given.Login != nil || newCredential || newSecret
}

// hasForeignHeaders reports whether an administrator maintains the header credential separately.
func (s *upstreamSave) hasForeignHeaders() bool {
	return s.next.HeaderCredential != "" && !s.isOwn(ownsecret.FixedHeaders, s.next.HeaderCredential)
}

// credentialHeaders returns the names of the headers that the other credential sets.
func (s *upstreamSave) credentialHeaders() ([]string, error) {
	if login := s.given.Login; login != nil {
		if login.Query != "" {
			return nil, nil
		}
		return record.HeaderNames(login.Header), nil
	}
	if s.next.Credential == "" || s.next.SecretRef != "" {
		return nil, nil
	}
	stored, err := operation.Optional(s.p.View.Credential(0, s.next.Credential))
	if err != nil || stored.Name == "" || len(stored.Query) > 0 {
		return nil, err
	}
	return record.HeaderNames(stored.Header), nil
}

// checkHeaders rejects headers that a credential could not store, or the transport could not send.
func (s *upstreamSave) checkHeaders() error {
	var names []string
	for _, h := range s.given.Headers {
		switch {
		case s.next.Transport == record.TransportStdio:
			return fault.InvalidField(headersPath, "a stdio server receives no headers").WithHint("give it variables instead")
		case h.Name == "" || strings.Contains(h.Name, ","):
			return fault.InvalidField(headersPath, "%.80q is not the name of a header", h.Name)
		case strings.TrimSpace(h.Value) == "" || strings.Contains(h.Value, "\n"):
			return fault.InvalidField(headersPath, "the value of %.80s must be one line that is not empty", h.Name)
		case hasHeader(names, h.Name):
			return fault.InvalidField(headersPath, "%.80s is specified twice", h.Name)
		}
		names = append(names, h.Name)
	}
	return nil
}

// planHeaders stores the headers of the upstream, and names their credentials in it.
func (s *upstreamSave) planHeaders() error {
	if err := s.checkHeaders(); err != nil || s.next.Transport == record.TransportStdio {
		return err
	}
	own, fixed, err := s.storedHeaders()
	if err != nil {
		return err
	}
	var taken []string
	other := s.hasOtherCredential()
	if other {
		taken, err = s.credentialHeaders()
		if err != nil {
			return err
		}
	}
	isKey := func(name string) bool {
		return !fixed.has(name) && (redact.IsKeyHeader(name) || hasHeader(taken, name))
	}
	if other && s.replacesCredential(isKey) {
		other = false
		s.next.SecretRef = ""
	}
	if other {
		for _, h := range own.headers {
			if !isKey(h.Name) && !redact.IsKey(h.Name, h.Value) && !fixed.has(h.Name) {
				fixed.set(h)
			}
		}
		own = headerList{}
		if s.isOwn(ownsecret.Headers, s.next.Credential) {
			s.next.Credential = ""
		}
	}
	hasOwnFixed := s.next.HeaderCredential != "" && !s.hasForeignHeaders()
	for _, h := range s.given.Headers {
		switch {
		case other && hasHeader(taken, h.Name):
			s.note("warning: --header %s is not sent, because the credential of %s sets that header", h.Name, s.next.Alias)
		case !other && (!hasOwnFixed || own.has(h.Name) || isKey(h.Name)):
			own.set(sealedHeader{Header: h})
		default:
			fixed.set(sealedHeader{Header: h})
		}
	}
	return s.storeHeaders(&own, &fixed, other)
}

// storedHeaders returns the headers that are the upstream's credential and those that accompany it, after the
// removals of the request. A patch carries the first kind over to another credential.
func (s *upstreamSave) storedHeaders() (own, fixed headerList, err error) {
	next := s.next
	if s.removesAllHeaders() {
		if s.isOwn(ownsecret.Headers, next.Credential) {
			next.Credential = ""
		}
		if !s.hasForeignHeaders() {
			next.HeaderCredential = ""
		}
	}
	var current string
	carries := s.isPatch && !s.removesAllHeaders() && s.hasOtherCredential()
	switch {
	case carries && s.isOwn(ownsecret.Headers, s.old.Credential):
		current = s.old.Credential
	case s.isOwn(ownsecret.Headers, next.Credential):
		current = next.Credential
	}
	own, err = s.h.readHeaders(s.p.View, current)
	if err != nil {
		return own, fixed, err
	}
	fixed, err = s.h.readHeaders(s.p.View, next.HeaderCredential)
	if err != nil {
		return own, fixed, err
	}
	for _, name := range s.given.RemoveHeaders {
		if name != adminapi.AllHeaders && !own.has(name) && !fixed.has(name) {
			s.note("warning: %s has no sealed header %s", next.Alias, name)
		}
		own.remove(name)
		fixed.remove(name)
	}
	return own, fixed, nil
}

// replacesCredential reports whether a given header takes the place of the other credential. A key can have any name,
// so every header that is not known as a setting does, unless the upstream has fixed headers or accounts.
func (s *upstreamSave) replacesCredential(isKey func(name string) bool) bool {
	if s.givesCredential() {
		return false
	}
	next := s.next
	isPlain := s.old.HeaderCredential+next.HeaderCredential == "" && !s.isOwn(ownsecret.Login, next.Credential)
	for _, h := range s.given.Headers {
		if isKey(h.Name) || isPlain && !redact.IsSetting(h.Name, h.Value) {
			s.note("the header %s replaces the credential %s; to send both, give --header together with --login, --personal-key, --credential or --secret",
				h.Name, next.Credential+next.SecretRef)
			return true
		}
	}
	return false
}

// storeHeaders writes the lists that have changed. If other is set, the upstream has another credential.
func (s *upstreamSave) storeHeaders(own, fixed *headerList, other bool) (err error) {
	next := s.next
	if fixed.edited && s.hasForeignHeaders() {
		return fault.New(fault.Invalid, "cannot change the fixed headers of %s: it takes them from credential %s", next.Alias, next.HeaderCredential).
			WithHint("replace that credential with mcpraft credentials add, or use --unset header and give all headers with --header").
			AtField(headersPath)
	}
	beginsFixed := other && fixed.edited && s.old.HeaderCredential == "" && !s.givesCredential()
	next.HeaderCredential, err = s.storeList(ownsecret.FixedHeaders, fixed) // first, because it can copy from the other list
	if err != nil {
		return err
	}
	if !other {
		next.Credential, err = s.storeList(ownsecret.Headers, own)
	}
	if beginsFixed {
		flag := "credential"
		if next.SecretRef != "" {
			flag = "secret"
		}
		s.note("%s still sends its credential %s, together with the headers; to replace the credential instead, add --unset %s",
			next.Alias, next.Credential+next.SecretRef, flag)
	}
	return err
}

// storeList writes l if it has changed, and returns the name of its credential, or "" if it is empty.
func (s *upstreamSave) storeList(kind ownsecret.Kind, l *headerList) (string, error) {
	if !l.edited {
		return l.source, nil
	}
	if len(l.headers) == 0 {
		return "", nil
	}
	name, err := s.nameFor(kind, nil)
	if err != nil {
		return "", err
	}
	retained, from := l.retained()
	if origin := s.newDestination(); origin != "" && !s.allowsMove(from) { // any of them can be a key for the old server
		return "", fault.New(fault.Invalid, "cannot carry the sealed headers %s of %s to %s", strings.Join(retained, ", "), s.next.Alias, origin).
			WithHint("give them again with --header, or remove them with --unset header").
			WithDetail(adminapi.DetailMoves, strings.Join(from, ","))
	}
	current, err := s.h.readHeaders(s.p.View, name)
	if err != nil {
		return "", err
	}
	l.arrangeLike(current.stored)
	unchanged := l.equals(current.stored)
	if len(retained) > 0 && !unchanged {
		s.note("%s still sends these headers with every user's calls: %s; to remove one, run: mcpraft upstreams set %[1]s --unset header=NAME",
			s.next.Alias, strings.Join(retained, ", "))
	}
	s.p.Restated = append(s.p.Restated, name)
	return name, atField(headersPath, s.store(name, l.credential(), unchanged))
}

// newDestination returns the origin or the package that the request gives to an existing upstream, or "".
func (s *upstreamSave) newDestination() string {
	return newDestination(new(s.next.Record(s.next.Alias)), &s.old)
}

// allowsMove reports whether the request confirms that the values of all these credentials can go to a new destination.
func (s *upstreamSave) allowsMove(credentials []string) bool {
	unconfirmed := func(name string) bool { return !slices.Contains(s.given.Move, name) }
	return s.next.MoveCredentials || !slices.ContainsFunc(credentials, unconfirmed)
}

// noteDroppedHeaders reports the stored headers that the upstream stops sending although the request did not remove them.
func (s *upstreamSave) noteDroppedHeaders() error {
	if s.removesAllHeaders() {
		return nil
	}
	accounted := slices.Clone(s.given.RemoveHeaders)
	for _, name := range []string{s.next.Credential, s.next.HeaderCredential} {
		sent, err := s.h.readHeaders(s.p.View, name)
		if err != nil {
			return err
		}
		names, _ := sent.retained()
		accounted = append(accounted, names...)
	}
	var dropped []string
	for _, name := range []string{s.old.Credential, s.old.HeaderCredential} {
		had, err := s.h.readHeaders(s.p.Base, name)
		if err != nil {
			return err
		}
		if !s.p.Call.AllowedAny(operation.CredentialNamed(name), adminapi.OpCredential, adminapi.OpPutCredential) {
			continue
		}
		sealedHere := s.isOwn(ownsecret.Headers, name) || name == s.old.HeaderCredential
		for _, h := range had.stored {
			if !hasHeader(accounted, h.Name) && (sealedHere || !redact.IsKeyHeader(h.Name)) {
				dropped = append(dropped, h.Name)
				accounted = append(accounted, h.Name)
			}
		}
	}
	if len(dropped) > 0 {
		s.note("%s no longer sends its stored values of these headers: %s; if the server needs one, pass it with --header, together with the flag of any other credential",
			s.next.Alias, strings.Join(dropped, ", "))
	}
	return nil
}
