package fsm

import (
	"fmt"
	"testing"

	"pgregory.net/rapid"

	"github.com/mcpraft/mcpraft/fsm/record"
)

// drawLog draws a log of n entries over names few enough that commands meet:
// most kinds are accepted at times and rejected at others.
func drawLog(rt *rapid.T, t testing.TB, n int) []Entry {
	log := make([]Entry, n)
	index, term, stamp := uint64(0), uint64(1), record.LogTime(0)
	for i := range log {
		index += rapid.Uint64Range(1, 3).Draw(rt, "gap")
		term += rapid.Uint64Range(0, 1).Draw(rt, "term")
		stamp += record.LogTime(rapid.Uint64Range(0, 40_000).Draw(rt, "ms")) << 16
		if rapid.IntRange(0, 7).Draw(rt, "day") == 0 {
			stamp += record.LogTime(25*60*60*1000) << 16 // idempotency keys and producers end
		}
		e := Entry{Index: index, Term: term}
		if rapid.IntRange(0, 9).Draw(rt, "entry") == 0 {
			e.Kind, e.Data = EntryConfiguration, fmt.Appendf(nil, "configuration of %d", index)
		} else {
			e.Data = drawEnvelope(rt, t, stamp)
		}
		log[i] = e
	}
	return log
}

func drawEnvelope(rt *rapid.T, t testing.TB, stamp record.LogTime) []byte {
	var encoded [][]byte
	for range rapid.IntRange(0, 6).Draw(rt, "commands") {
		p := drawProposal(rt)
		encoded = append(encoded, encodeUnchecked(t, &p))
	}
	data, err := AppendEnvelope(stamp, encoded)
	if err != nil {
		t.Fatal(err)
	}
	return data
}

func drawProposal(rt *rapid.T) Proposal {
	number := func(name string, high int) int { return rapid.IntRange(0, high).Draw(rt, name) }
	p := Proposal{Actor: drawPrincipal(rt), Command: drawCommand(rt)}
	if !kinds[p.Command.kind()].is(clusterWide) {
		p.Scope = record.Scope(number("scope", 9) / 9)
	}
	if number("produced", 2) > 0 {
		p.Producer = testID(1 + number("producer", 2))
		p.Acked = uint64(number("acked", 6))
		p.Sequence = p.Acked + 1 + uint64(number("sequence", 6))
	}
	if number("fenced", 9) == 0 {
		p.Term = uint64(1 + number("fence", 3))
	}
	if number("keyed", 4) == 0 {
		p.Idempotency = &Idempotency{Route: "PUT /v1", Key: string(rune('a' + number("key", 2))), Hash: [32]byte{byte(number("hash", 1))}}
	}
	return p
}

func drawPrincipal(rt *rapid.T) record.Principal {
	return record.Principal{Issuer: "dev", Subject: rapid.SampledFrom([]string{"alice", "bob"}).Draw(rt, "subject")}
}

// keyCredential returns a credential for personal API keys.
func keyCredential(name string) record.Credential {
	return record.Credential{Name: name, Kind: record.CredentialKey, Login: record.Login{Personal: true, Origins: []string{"https://a.example"}}}
}

func drawCommand(rt *rapid.T) Command {
	number := func(name string, high int) int { return rapid.IntRange(0, high).Draw(rt, name) }
	key := func() string { return string(rune('a' + number("name", 3))) }
	revision := func() uint64 { return uint64(number("revision", 9)) }
	at := func() record.LogTime { return record.LogTime(number("at", 400_000)) << 16 }
	account := func() record.ConnectionKey { return record.ConnectionKey{Credential: key(), User: drawPrincipal(rt)} }
	typ := rapid.SampledFrom([]record.EntryType{record.TypeTool, record.TypeSession}).Draw(rt, "type")
	switch kind(1 + number("kind", len(kinds)-2)) {
	case kindEpochStart:
		return &EpochStart{Node: key(), Process: testID(number("process", 2)), Supports: 1}
	case kindInitCluster:
		return &InitCluster{ID: testID(number("cluster", 1)), Name: key(), Timeline: record.Timeline{Number: 1}}
	case kindSetClusterVersion:
		return &SetClusterVersion{Version: uint32(number("version", int(MaxVersion)))}
	case kindOpenProducer:
		return &OpenProducer{ID: testID(1 + number("producer", 2)), Node: key()}
	case kindCloseProducers:
		return &CloseProducers{IDs: []record.ID{testID(1 + number("producer", 2))}}
	case kindDigestCheck:
		return &DigestCheck{}
	case kindPutMember:
		return &PutMember{Member: record.Member{Node: key(), Disk: testID(1 + number("disk", 1)), Process: testID(1 + number("process", 1)), PeerAddr: "x:1"}}
	case kindRemoveMember:
		return &RemoveMember{Node: key(), Disk: testID(1 + number("disk", 1))}
	case kindAcquireClaim:
		return &AcquireClaim{Claim: record.Claim{Name: key(), Node: key(), Process: testID(1)}, Replaces: revision()}
	case kindReleaseClaim:
		return &ReleaseClaim{Name: key(), Token: revision()}
	case kindRegisterEntry:
		return &RegisterEntry{Entry: record.Entry{Type: typ, Key: key(), Location: key()}, IfRevision: revision() / 5}
	case kindUnregisterEntry:
		return &UnregisterEntry{Type: typ, Key: key(), IfRevision: revision() / 5}
	case kindCreateSession:
		return &CreateSession{
			Session: record.Session{ID: key(), Principal: drawPrincipal(rt), ClientID: key(), State: record.Active, OwnerNode: key(), TTL: uint64(1000 * number("ttl", 20))},
			Evict:   rapid.SampledFrom([]string{"", "a", "b"}).Draw(rt, "evict"),
		}
	case kindMoveSession:
		return &MoveSession{ID: key(), To: record.SessionState(number("state", 5)), ByAdmin: number("admin", 1) == 1, Reason: key()}
	case kindTouchSessions:
		return &TouchSessions{Touches: []Touch{{ID: key(), LastActive: at()}, {ID: key(), LastActive: at()}}}
	case kindExpireSessions:
		return &ExpireSessions{Candidates: []Expiry{{ID: key(), SeenLastActive: at()}, {ID: key(), SeenLastActive: at()}}}
	case kindPurgeSessions:
		return &PurgeSessions{IDs: []string{key(), key()}}
	case kindUpdateSession:
		return &UpdateSession{ID: key(), OwnerNode: new(key()), Metadata: &map[string]string{key(): key()}}
	case kindPutSessionSettings:
		return &PutSessionSettings{Settings: record.SessionSettings{
			TTL: 5000, MaxTotal: uint64(2 + number("total", 2)), MaxPerPrincipal: uint64(1 + number("per", 1)), CleanupInterval: 1000, TombstoneTTL: 1000,
		}}
	case kindPutUpstream:
		return &PutUpstream{Upstream: record.Upstream{Alias: key(), Transport: "stdio", Command: key()}, IfRevision: revision() / 5}
	case kindSealUpstream:
		return &SealUpstream{Alias: key(), IfRevision: revision() + 1, Redacted: record.URLSecrets{URLs: []string{""}}, Sealed: []byte(key())}
	case kindRecordSharedKey:
		return &RecordSharedKey{Alias: key()}
	case kindRemoveUpstream:
		return &RemoveUpstream{Alias: key(), IfRevision: revision() / 5}
	case kindActivateSessions:
		return &ActivateSessions{IDs: []string{key(), key()}}
	case kindBindSession:
		return &BindSession{ID: key(), Attachment: record.Attachment{Alias: key(), Session: []byte(key())}, Remove: number("remove", 2) == 0}
	case kindPutCalls:
		return &PutCalls{Calls: []record.Call{{
			ID: testID(1 + number("call", 2)), Session: key(), RequestID: []byte("1"), Alias: key(), LastEventID: []byte(key()),
		}}}
	case kindDropCalls:
		return &DropCalls{IDs: []record.ID{testID(1 + number("call", 2)), testID(1 + number("call", 2))}}
	case kindPutToken:
		return &PutToken{Token: record.Token{Name: key(), Hash: make([]byte, record.TokenHashBytes), Principal: drawPrincipal(rt), Expires: at()}, IfRevision: revision() / 5}
	case kindRevokeToken:
		return &RevokeToken{Name: key(), IfRevision: revision() / 5}
	case kindPutKeyRing:
		return &PutKeyRing{Ring: record.KeyRing{Sealed: []byte(key())}, IfRevision: revision() / 5}
	case kindStagePage:
		page := record.SlicePage{Slice: record.SliceID{Alias: key()}, Items: []record.ListItem{{Kind: record.ListTools, Name: key(), Raw: []byte("{}")}}}
		if page.Number = uint32(number("page", 2)); page.Number > 0 {
			page.Generation = 1 + revision()
		}
		return &StagePage{Page: page}
	case kindSwapSlice:
		c := &SwapSlice{Slice: testSlice(key()), Announce: []record.ListKind{record.ListKind(1 + number("list", 3))}}
		c.Slice.Upstream, c.Slice.Generation, c.Slice.Pages = 1+revision(), 0, uint32(number("pages", 2))
		if c.Slice.Pages > 0 {
			c.Slice.Generation = 1 + revision()
		}
		return c
	case kindFailSlice:
		return &FailSlice{ID: record.SliceID{Alias: key()}, Upstream: 1 + revision(), Error: key()}
	case kindDropPages:
		return &DropPages{Pages: []record.PageID{{Slice: record.SliceID{Alias: key()}, Generation: 1 + revision(), Number: uint32(number("page", 2))}}}
	case kindArchiveAdvance:
		sequence := uint64(1 + number("sequence", 3))
		c := &ArchiveAdvance{Timeline: record.Timeline{Number: 1}, Sequence: sequence, First: uint64(1 + number("first", 9)), Hash: record.Hash{byte(sequence)}, Gap: sequence > 1 && number("gap", 3) == 0}
		if sequence > 1 {
			c.Previous = record.Hash{byte(sequence - 1)}
		}
		c.Last = c.First + uint64(number("last", 9))
		return c
	case kindNoteBackup:
		return &NoteBackup{Timeline: record.Timeline{Number: 1}, Backup: record.Backup{ID: key(), Index: 1 + revision()}}
	case kindPutLabel:
		return &PutLabel{Name: key()}
	case kindNoteVerification:
		return &NoteVerification{Timeline: record.Timeline{Number: 1}, Verification: record.Verification{Backup: key(), Depth: record.Depth(1 + number("depth", 2)), TookMS: revision()}}
	case kindRemoveLabels:
		return &RemoveLabels{Names: []string{key(), key()}}
	case kindPutConnection:
		if number("issuer", 1) == 0 {
			return &PutConnection{Connection: record.Connection{Key: record.IssuerKey(drawPrincipal(rt)), Tokens: record.Tokens{Sealed: []byte(key())}}, Profile: &record.Profile{Groups: []string{key()}}}
		}
		return &PutConnection{Connection: record.Connection{Key: account(), Generation: revision(), Tokens: record.Tokens{Sealed: []byte(key())}}, Catalog: number("catalog", 1) == 0}
	case kindPutSignIn:
		return &PutSignIn{SignIn: record.SignIn{ID: testID(1 + number("id", 3)), User: drawPrincipal(rt), Client: key(), Current: record.Hash{1}, Timeline: record.Timeline{Number: uint32(number("timeline", 1))}}}
	case kindAdvanceSignIn:
		return &AdvanceSignIn{ID: testID(1 + number("id", 3)), From: record.Hash{byte(1 + number("from", 1))}, To: record.Hash{byte(2 + number("to", 1)), 1}}
	case kindEndSignIns:
		return &EndSignIns{IDs: []record.ID{testID(1 + number("id", 3))}}
	case kindPurgeSignIns:
		return &PurgeSignIns{IDs: []record.ID{testID(1 + number("id", 3))}}
	case kindPutTaint:
		return &PutTaint{Key: record.TaintKey{User: drawPrincipal(rt)}, Name: key(), For: 1 + 10_000*revision()}
	case kindDropTaints:
		return &DropTaints{Keys: []record.TaintKey{{User: drawPrincipal(rt)}}, Expired: number("expired", 1) == 0}
	case kindRequestApproval:
		return &RequestApproval{Arguments: []byte(key()), Approval: record.Approval{
			Binding: testID(1 + number("binding", 1)), Requester: record.Party{Principal: drawPrincipal(rt)}, Server: "crm", Tool: key(), Guardrails: []string{"g"}, Needed: 1, DecideWithin: 100_000, UseWithin: 100_000,
		}}
	case kindDecideApproval:
		return &DecideApproval{ID: record.ApprovalID(1 + number("id", 1)), Binding: testID(1 + number("binding", 1)), Decision: record.Decision{By: record.Party{Principal: drawPrincipal(rt)}, Allow: number("allow", 3) > 0}}
	case kindUseApproval:
		return &UseApproval{ID: record.ApprovalID(1 + number("id", 1)), Binding: testID(1 + number("binding", 1)), Round: uint32(number("round", 1)), Attempt: testID(1)}
	case kindReturnApproval:
		return &ReturnApproval{ID: record.ApprovalID(1 + number("id", 1)), Attempt: testID(1)}
	case kindPurgeApprovals:
		return &PurgeApprovals{Announced: []record.ApprovalID{1}, Expire: []record.ApprovalID{1, 2}, Cancel: []record.ApprovalID{3}, Remove: []record.ApprovalID{record.ApprovalID(1 + number("id", 1))}}
	case kindCreateTask:
		return &CreateTask{Request: []byte(key()), Within: 100_000, Task: record.Task{
			ID: record.TaskID(testID(1 + number("id", 1))), Principal: drawPrincipal(rt), Server: "crm", Tool: key(), Retention: 100_000,
			Owner: record.TaskOwner{Node: "n1", Process: testID(1)}, Resumable: number("resumable", 1) > 0, Bindings: [][]record.ID{nil, {testID(1)}, {testID(1), testID(2)}}[number("bindings", 2)],
		}}
	case kindUpdateTask:
		return &UpdateTask{ID: record.TaskID(testID(1 + number("id", 1))), IfRevision: revision(), Status: record.TaskInputRequired, State: []byte(key())}
	case kindStageTaskPage:
		return &StageTaskPage{Page: record.TaskPage{Task: record.TaskID(testID(1 + number("id", 1))), Number: uint32(1 + number("page", 1)), Sealed: []byte(key())}, Owner: testID(1)}
	case kindEndTask:
		return &EndTask{ID: record.TaskID(testID(1 + number("id", 1))), Status: record.TaskCompleted, Pages: uint32(1 + number("page", 1)), Last: []byte(key())}
	case kindPurgeTasks:
		ids := []record.TaskID{record.TaskID(testID(1)), record.TaskID(testID(2))}
		return &PurgeTasks{Read: ids[:1], Expire: ids, Evict: ids[number("evict", 2):], Release: ids[1:], Lost: testID(1), Unsent: ids[number("unsent", 1):]}
	case kindPutObject, kindRemoveObject:
		return drawStep(rt)
	case kindStageChanges:
		return &StageChanges{ID: testID(1 + number("id", 1)), Number: uint32(number("page", 1)), Data: []byte(key())[:number("data", 1)]}
	case kindApplyChanges:
		if rapid.Bool().Draw(rt, "single") {
			drift := []record.ObjectID{{Kind: record.KindUpstream, Name: key()}}
			return &ApplyChanges{Single: true, Drift: drift, Tail: encodePlan(Plan{}, drawStep(rt), drawStep(rt))}
		}
		return &ApplyChanges{Owner: key(), IfRevision: revision() / 5, Tail: encodePlan(Plan{}, drawStep(rt), drawStep(rt))}
	case kindPutHiddenTools:
		return &PutHiddenTools{Rules: []record.HidingRule{{Of: "tool/a/" + key()}}, IfRevision: revision() / 5}
	case kindRemoveConnections:
		return &RemoveConnections{Connections: []ConnectionAt{{account(), revision()}, {record.IssuerKey(drawPrincipal(rt)), revision()}}}
	case kindUpdateConnections:
		return &UpdateConnections{Updates: []ConnectionUpdate{{Key: account(), Used: true, Resealed: []byte(key()), Version: revision()}}}
	case kindBeginRefresh:
		return &BeginRefresh{Key: account(), Version: revision(), Node: key(), Process: testID(number("process", 2))}
	case kindFinishRefresh:
		return &FinishRefresh{Key: account(), Version: revision(), Process: testID(number("process", 2)), Tokens: record.Tokens{Sealed: []byte(key())[:number("tokens", 1)]}, Failure: key()}
	case kindPutCredential:
		if number("personal", 1) == 0 {
			return &PutCredential{Credential: keyCredential(key()), IfRevision: revision() / 5}
		}
		return &PutCredential{Credential: record.Credential{Name: key(), Kind: record.CredentialHeader, Secret: []byte(key())}, IfRevision: revision() / 5}
	case kindRemoveCredential:
		return &RemoveCredential{Name: key(), IfRevision: revision() / 5}
	case kindSealCredential:
		return &SealCredential{Name: key(), IfRevision: revision() + 1, Fence: revision() / 5, Token: []byte(key()), TokenExpires: at()}
	case kindPutVirtual:
		return &PutVirtual{Virtual: record.Virtual{Name: key(), Items: []record.VirtualItem{{Of: "tool/a/" + key()}}}, IfRevision: revision() / 5}
	case kindRemoveVirtual:
		return &RemoveVirtual{Name: key(), IfRevision: revision() / 5}
	case kindHideTools:
		return &HideTools{Of: []string{"tool/" + key() + "/" + key()}, Show: number("show", 2) == 0}
	case kindChangeAccess:
		subject := "group:i#" + key()
		c := &ChangeAccess{IfRevision: revision() / 5}
		if number("put", 2) == 0 {
			c.PutRoles = []record.Role{{Name: key(), Permissions: []string{"*"}, Resources: []string{"*"}}}
			c.PutGrants = []record.Grant{{Subject: subject, Role: key()}}
			c.PutBlocks = []record.Block{{Subject: "user:i#" + key()}}
		} else {
			c.RemoveRoles, c.RemoveGrants, c.RemoveBlocks = []string{key()}, []GrantID{{subject, key()}}, []string{"user:i#" + key()}
		}
		return c
	case kindReviewItems:
		return &ReviewItems{Review: record.Review{Alias: key(), Seen: &record.Seen{Generation: 1 + revision(), Pages: 1}}, IfRevision: revision() / 5}
	case kindPutLimit:
		return &PutLimit{Limit: record.Limit{Name: key(), Window: 1000, Limit: revision(), Algorithm: record.FixedWindow}, IfRevision: revision() / 5}
	case kindRemoveLimit:
		return &RemoveLimit{Name: key(), IfRevision: revision() / 5}
	case kindNoteUsage:
		return &NoteUsage{Put: []record.Usage{{Limit: key(), Key: key(), Window: revision(), Used: revision()}}, Drop: []UsageID{{key(), key()}}}
	case kindPutFirewall:
		return &PutFirewall{Firewall: record.Firewall{Rules: []record.FirewallRule{{Protocol: "tcp", Deny: true, Comment: key()}}}, IfRevision: revision() / 5}
	case kindPutAuditSettings:
		return &PutAuditSettings{Settings: record.AuditSettings{Calls: number("calls", 1) == 1}, IfRevision: revision() / 5}
	case kindAnchorAudit:
		h := record.AuditHead{Chain: key(), Block: 1 + revision(), Row: revision(), Floor: revision() / 3}
		h.Hash = record.Hash{byte(h.Block)}
		return &AnchorAudit{Heads: []record.AuditHead{h}, Drop: []string{key()}[:number("drop", 9)/9], Moved: revision()}
	case kindEraseAudit:
		return &EraseAudit{Erasure: record.Erasure{Of: record.ErasureOf(key())}, Changes: []uint64{1 + revision(), 1 + revision()}}
	case kindAcknowledgeLoss:
		return &AcknowledgeLoss{Losses: []record.AuditLoss{{Chain: key(), Blocks: record.Range{First: 1, Last: revision()}, Reason: key()}}}
	case kindNoteSinks:
		return &NoteSinks{Put: []record.SinkCursor{{Sink: key(), Chain: key(), Row: revision(), Node: key()}}, Drop: []SinkID{{key(), key()}}[:number("drop", 9)/9]}
	default:
		return &SweepIdempotency{Keys: []IdempotencyID{(&Idempotency{Route: "PUT /v1", Key: key()}).id(drawPrincipal(rt))}}
	}
}

// drawSplit cuts a log into batches.
func drawSplit(rt *rapid.T, log []Entry) [][]Entry {
	var batches [][]Entry
	for len(log) > 0 {
		n := rapid.IntRange(1, len(log)).Draw(rt, "batch")
		batches = append(batches, log[:n])
		log = log[n:]
	}
	return batches
}
