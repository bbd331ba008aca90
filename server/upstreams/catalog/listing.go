package catalog

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"hash"
	"slices"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/text/safetext"
	"github.com/mcpraft/mcpraft/internal/text/strictjson"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

// maxListPages limits the pages fetched for one list of an upstream.
const maxListPages = 1000

// Opened is an upstream's description of itself.
type Opened struct {
	Modern     bool
	Version    string // protocol version
	Initialize []byte // the initialize result, or its equivalent built from server/discover
	Discover   []byte // the result of server/discover; nil for a legacy upstream
	Dual       bool   // connected in the legacy era, but also supports the modern era
	Personal   bool   // listed with one user's account, whose resources are private
}

// A list describes how to request one kind of item.
type list struct {
	kind       Kind
	capability string
	method     string
	field      string // result member that holds the items
}

// lists are requested in this order. If an upstream exceeds the limits, the later lists are
// truncated.
var lists = []list{
	{Tool, "tools", mcp.ToolsList, "tools"},
	{Prompt, "prompts", mcp.PromptsList, "prompts"},
	{Template, "resources", mcp.TemplatesList, "resourceTemplates"},
	{Skill, "resources", mcp.SkillsList, "skills"},
	{Resource, "resources", mcp.ResourcesList, "resources"},
}

// ListOf returns the kind of list that method requests and the result member that holds its items.
func ListOf(method string) (k Kind, field string, ok bool) {
	for i := range lists {
		if lists[i].method == method {
			return lists[i].kind, lists[i].field, true
		}
	}
	return 0, "", false
}

// A listing is the result of fetching all of an upstream's lists once.
type listing struct {
	slice   record.Slice // without the fields that are set on write
	items   []record.ListItem
	bytes   int // approximate size of the items
	differs map[itemName]bool
	byName  map[itemName][]byte

	failed    []failure    // lists that failed or are incomplete
	rejection error        // the failure, if any, that stopped further requests
	loops     loopDetector // detects items that loop back to this cluster
	back      int          // number of such items
	loop      bool         // the upstream is this cluster, so nothing is listed
	personal  bool         // see Opened.Personal
}

// A failure is an error for one list while others succeeded.
type failure struct {
	list   list
	err    error
	silent bool // the failure is not reported, but the list's earlier items are retained
}

type itemName struct {
	kind Kind
	name string
}

func newListing(alias string, o Opened) *listing {
	l := &listing{byName: make(map[itemName][]byte), differs: make(map[itemName]bool), personal: o.Personal}
	l.slice.ID.Alias = alias
	l.slice.Modern = o.Modern
	l.slice.Protocol = printable(o.Version, record.MaxProtocol)
	l.slice.Capabilities = l.bounded(o.Initialize, "capabilities", "experimental", "extensions")
	l.slice.Capabilities = mcp.WithoutField(l.slice.Capabilities, "experimental", metaSkills) // only markSkills sets it
	if o.Dual {
		l.slice.Capabilities = mcp.WithField(l.slice.Capabilities, []byte("{}"), "experimental", metaDual)
	}
	l.slice.ServerInfo = l.bounded(o.Initialize, "serverInfo", "icons", "description")
	l.instructions(mcp.Field(o.Initialize, "instructions"))
	return l
}

// instructions stores the upstream's instructions, which every client's model reads. If they
// contain invisible characters, they are instead reported as a quarantined prompt.
func (l *listing) instructions(raw []byte) {
	if r, hidden := hiddenRune(raw, false); hidden {
		l.quarantine(Prompt, "instructions", "the server's instructions have "+describeInvisible(r))
		return
	}
	text, _ := mcp.Text(raw)
	l.slice.Instructions = safetext.Truncate(text, record.MaxSliceMeta, "")
}

// bounded returns the named member of an initialize result, or nil if it is not an object. If the
// object is too large, the members in spared are removed, in that order.
func (l *listing) bounded(initialize []byte, name string, spared ...string) []byte {
	whole := mcp.Field(initialize, name)
	if len(whole) == 0 || whole[0] != '{' {
		return nil
	}
	kept, lost := mcp.Smaller(strictjson.Compact(whole), record.MaxSliceMeta-len(metaDual)-len(metaSkills)-len(`,"experimental":{"":{},"":{}}`)-len(allUndeclared), spared...)
	if lost != "" {
		l.quarantine(Tool, name, fmt.Sprintf("what the server says about itself has %d bytes, the limit is %d: %s left out", len(whole), record.MaxSliceMeta, lost))
	}
	return kept
}

// A requester sends a request to an upstream and returns the result.
type requester func(ctx context.Context, method string, params []byte) (result []byte, err error)

// walk requests all lists that the upstream offers. Many upstreams declare a list but do not
// implement its method; such a list counts as empty. A failed list is recorded and does not
// invalidate the others. walk returns an error only if nothing was received.
func (l *listing) walk(ctx context.Context, ask requester) error {
	came := false
	for _, list := range lists {
		undeclared := isUndeclared(l.slice.Capabilities, list.capability)
		timeout := listTimeout
		switch {
		case l.personal && (list.kind == Resource || list.kind == Skill), list.kind == Skill && !servesSkills(l.slice.Capabilities):
			continue
		case undeclared && list.kind != Tool:
			timeout = undeclaredTimeout
		case !undeclared && !isDeclared(l.slice.Capabilities, list.capability):
			continue
		}
		if l.rejection != nil {
			l.failed = append(l.failed, failure{list, l.rejection, true})
			continue
		}
		err := l.walkList(ctx, list, timeout, ask)
		refusal, refused := errors.AsType[*mcp.Error](err)
		if mcp.IsBackoff(err) && (!undeclared || list.kind == Tool) {
			l.rejection = err
		}
		switch {
		case err == nil, refused && refusal.Code == mcp.CodeMethodNotFound:
			came = true
			continue
		case undeclared && l.rejection == nil:
			came = true
			l.failed = append(l.failed, failure{list, err, true})
			continue
		case refused:
			err = &fault.Error{Kind: fault.Unreachable, Cause: refusal, Message: fmt.Sprintf("%s failed with error %d: %s", list.method, refusal.Code, refusal.Message)}
		case !came && len(l.byName) == 0:
			return err // the upstream is unreachable
		}
		l.failed = append(l.failed, failure{list, err, false})
	}
	if !came && len(l.byName) == 0 && len(l.failed) > 0 {
		return l.failed[0].err
	}
	return nil
}

// isIncomplete reports whether an early retry may find more items. A JSON-RPC error for an
// undeclared list is final.
func (l *listing) isIncomplete() bool {
	return l.problem() != "" || slices.ContainsFunc(l.failed, func(f failure) bool {
		_, refused := errors.AsType[*mcp.Error](f.err)
		return !refused
	})
}

// restore carries over the previous items of the lists that failed, because the upstream may still
// have them.
func (l *listing) restore(former []record.ListItem) {
	for i := range former {
		item := &former[i]
		failed := slices.ContainsFunc(l.failed, func(f failure) bool { return f.list.kind == item.Kind })
		if _, came := l.byName[itemName{item.Kind, item.Name}]; failed && !came && l.hasRoom(item) {
			l.appendItem(item)
		}
	}
}

// partialSuffix is the suffix of an error that affects only some of an upstream's lists.
// It is part of the stored format, because a record.Slice has no other field for that fact.
const partialSuffix = "; its other lists work"

// IsPartial reports whether the stored error of a listing affects only some of the upstream's lists.
func IsPartial(stored string) bool { return strings.HasSuffix(stored, partialSuffix) }

// problem returns the error text for a partly successful listing, or "" if it fully succeeded.
func (l *listing) problem() string {
	var said []string
	if l.loop {
		return loopMessage
	}
	if l.back > 0 {
		said = append(said, loopMessage+fmt.Sprintf(": %d items of this cluster that it lists are left out", l.back))
	}
	for _, f := range l.failed {
		if !f.silent {
			said = append(said, reason(f.err))
		}
	}
	if len(said) == 0 {
		return ""
	}
	text := strings.Join(said, "; ")
	if len(l.byName) == 0 {
		return failureText(text, l.rejection, record.MaxSliceError)
	}
	return failureText(l.withFailedMethods(text), l.rejection, record.MaxSliceError-len(partialSuffix)) + partialSuffix
}

// firstFailure returns the first error that problem reports, or nil.
func (l *listing) firstFailure() error {
	if i := slices.IndexFunc(l.failed, func(f failure) bool { return !f.silent }); i >= 0 {
		return l.failed[i].err
	}
	return nil
}

// withFailedMethods returns text with the method of every failed list so near its start that no method is
// truncated. Slice.Outdated relies on that.
func (l *listing) withFailedMethods(text string) string {
	var methods []string
	for _, f := range l.failed {
		if (!f.silent || errors.Is(f.err, l.rejection)) && !strings.Contains(text[:min(len(text), record.MaxSliceError/4)], f.list.method) {
			methods = append(methods, f.list.method)
		}
	}
	if len(methods) == 0 {
		return text
	}
	return "cannot complete " + strings.Join(methods, ", ") + ": " + text
}

// Outdated reports whether the latest listing failed to fetch the items of the given kind.
func (s *Slice) Outdated(what record.PatternKind) bool {
	if !IsPartial(s.Err) {
		return s.Err != ""
	}
	return slices.ContainsFunc(lists, func(l list) bool {
		return l.capability == string(what)+"s" && strings.Contains(s.Err, l.method)
	})
}

func (l *listing) walkList(ctx context.Context, list list, timeout time.Duration, ask requester) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	err := mcp.Paginate(list.field, maxListPages, func(cursor []byte) ([]byte, error) {
		var params []byte
		if cursor != nil {
			params = mcp.WithField(nil, cursor, "cursor")
		}
		result, err := ask(ctx, list.method, params)
		l.hints(result)
		return result, err
	}, func(item []byte, _ bool) bool { return l.add(list.kind, strictjson.Compact(item)) })
	switch {
	case errors.Is(err, mcp.ErrNoList):
		return fault.New(fault.Unreachable, "%s did not return a list of %s", list.method, list.field)
	case errors.Is(err, mcp.ErrTooManyPages):
		l.slice.Truncated = true
		return nil
	}
	return err
}

// hints records the shortest TTL that the upstream gives for any list.
func (l *listing) hints(result []byte) {
	var ttl uint64
	if raw := mcp.Field(result, "ttlMs"); raw != nil && mcp.Unmarshal(raw, &ttl) == nil && ttl > 0 {
		if l.slice.TTL == 0 || ttl < l.slice.TTL {
			l.slice.TTL = ttl
		}
	}
}

// add adds one item. It returns false once the limits are reached.
func (l *listing) add(k Kind, raw []byte) bool {
	found := inspect(k, raw, l.slice.Modern)
	if found.reason != "" {
		l.quarantine(k, found.name, found.reason)
		l.slice.Truncated = l.slice.Truncated || l.slice.Hidden == record.MaxSliceItems
		return !l.slice.Truncated
	}
	if l.loops.has(k, found.name, found.raw) {
		l.back++
		return true
	}
	raw = found.raw
	id := itemName{k, found.name}
	if before, ok := l.byName[id]; ok {
		l.differs[id] = l.differs[id] || !bytes.Equal(before, raw)
		return true
	}
	item := record.ListItem{Kind: k, Name: found.name, Raw: raw}
	if !l.hasRoom(&item) {
		l.slice.Truncated = true
		return false
	}
	for _, lost := range found.lost {
		l.quarantine(k, found.name, lost)
	}
	l.appendItem(&item)
	return true
}

func (l *listing) hasRoom(item *record.ListItem) bool {
	return len(l.byName) < record.MaxSliceItems && l.bytes+item.Size() <= record.MaxSliceBytes
}

func (l *listing) appendItem(item *record.ListItem) {
	l.byName[itemName{item.Kind, item.Name}] = item.Raw
	l.bytes += item.Size()
}

func (l *listing) quarantine(k Kind, name, reason string) {
	l.slice.Hidden++
	q := record.Quarantined{Kind: k, Name: printable(name, record.MaxQuarantineName), Reason: printable(reason, record.MaxReason)}
	at, _ := slices.BinarySearchFunc(l.slice.Quarantined, q, compareQuarantined)
	l.slice.Quarantined = slices.Insert(l.slice.Quarantined, at, q)
	if len(l.slice.Quarantined) > record.MaxQuarantined {
		l.slice.Quarantined = l.slice.Quarantined[:record.MaxQuarantined]
	}
}

func compareQuarantined(a, b record.Quarantined) int {
	return cmp.Or(cmp.Compare(a.Kind, b.Kind), strings.Compare(a.Name, b.Name), strings.Compare(a.Reason, b.Reason))
}

// finish sorts the items and computes the digest. A name with two different definitions is
// quarantined, because it is unknown which of them a call would reach.
func (l *listing) finish() {
	for id, raw := range l.byName { // order: sorted below
		if l.differs[id] {
			l.quarantine(id.kind, id.name, "it is listed more than once, with differences")
			continue
		}
		l.items = append(l.items, record.ListItem{Kind: id.kind, Name: id.name, Raw: raw})
	}
	slices.SortFunc(l.items, func(a, b record.ListItem) int { return a.Compare(&b) })
	kinds := l.kinds()
	l.slice.Capabilities = withListed(l.slice.Capabilities, func(k Kind) bool { return slices.Contains(kinds, k) })
	l.slice.Digest = l.digest()
}

// digest returns a hash of the listing, for comparison with other listings.
func (l *listing) digest() []byte {
	h := sha256.New()
	head := l.slice
	head.Digest = nil
	if data, err := record.Marshal(&head); err == nil { // cannot fail for plain data within its limits
		hashPart(h, data)
	}
	for i := range l.items {
		_, _ = h.Write([]byte{byte(l.items[i].Kind)})
		hashPart(h, []byte(l.items[i].Name))
		hashPart(h, l.items[i].Raw)
	}
	return h.Sum(nil)
}

func hashPart(h hash.Hash, data []byte) {
	_, _ = h.Write(binary.BigEndian.AppendUint32(nil, uint32(len(data))))
	_, _ = h.Write(data)
}

// pagesOf splits items into pages, in order.
func pagesOf(items []record.ListItem) [][]record.ListItem {
	var pages [][]record.ListItem
	from, size := 0, 0
	for i := range items {
		n := items[i].Size()
		if i > from && (size+n > record.MaxPageBytes || i-from == record.MaxPageItems) {
			pages = append(pages, items[from:i])
			from, size = i, 0
		}
		size += n
	}
	if from < len(items) {
		pages = append(pages, items[from:])
	}
	return pages
}

// InitializeResult rebuilds an upstream's initialize result from its listing. It returns nil without one.
func (c *Catalog) InitializeResult(alias string) []byte {
	s, ok := c.Now().All.Slice(alias)
	if !ok || s.Capabilities == nil {
		return nil
	}
	result := mcp.WithField(mcp.WithField(nil, mcp.Quote(s.Protocol), "protocolVersion"), s.Capabilities, "capabilities")
	if s.ServerInfo != nil {
		result = mcp.WithField(result, s.ServerInfo, "serverInfo")
	}
	return mcp.WithField(result, mcp.Quote(s.Instructions), "instructions")
}
