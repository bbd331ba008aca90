package fsm

import (
	"bytes"
	"cmp"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/fsm/record"
)

// stateAfter applies commands to a new cluster, each at the current revision of its record.
func stateAfter(t *testing.T, commands ...Command) *Machine {
	t.Helper()
	m := newTest(t)
	apply := func(c Command) Outcome {
		meta := m.Meta()
		results, err := m.Apply([]Entry{envelopeEntry(t, meta.Index+1, meta.LogTime+1, Proposal{Actor: testActor, Command: c})})
		if err != nil {
			t.Fatal(err)
		}
		return results[0][0]
	}
	apply(&InitCluster{ID: testID(1), Name: "prod", Timeline: record.Timeline{Number: 1}})
	apply(&SetClusterVersion{Version: MaxVersion})
	for _, c := range commands {
		if swap, ok := c.(*SwapSlice); ok && swap.Slice.Upstream == 0 { // it follows its PutUpstream
			swap.Slice.Upstream = m.Meta().Revision
		}
		o := apply(c)
		if revision := reflect.ValueOf(c).Elem().FieldByName("IfRevision"); o.Kind != 0 && revision.IsValid() {
			revision.SetUint(o.Revision)
			o = apply(c)
		}
		if o.Kind != 0 {
			t.Fatalf("%T: %v", c, o.Err())
		}
	}
	return m
}

// namedKeys is a KeyRevoker for key rings whose content is their state.
type namedKeys struct{}

func (namedKeys) Revoked(restored, later record.KeyRing) (bool, error) {
	return string(later.Sealed) == "revoked" && string(restored.Sealed) != "new", nil
}

func (namedKeys) Revoke(record.KeyRing, record.LogTime) (record.KeyRing, error) {
	return record.KeyRing{Sealed: []byte("new")}, nil
}

func TestMergePreservesRestrictionsAndFacts(t *testing.T) {
	type commands = []Command
	const generation, login = 3, 4 // the revisions of the first two commands of base
	bob := record.Principal{Issuer: "corp", Subject: "bob"}
	account, hash := record.ConnectionKey{Credential: "keys", User: bob}, bytes.Repeat([]byte{7}, record.TokenHashBytes)
	guardrail := func(name string, g record.Guardrail, on ...string) Command {
		g.On = on
		spec, _ := record.Encode(&g)
		return &PutObject{Object: record.Object{Kind: record.GuardrailKind.ID, Name: name, Spec: spec}}
	}
	upstream := func(u record.Upstream) Command {
		u.Alias, u.Transport, u.URL = "crm", "http", "https://crm.example/mcp"
		return &PutUpstream{Upstream: u}
	}
	redacted := []string{"https://crm.example/mcp?key=HIDDEN#redacted"}
	const get, export = `{"name":"get","request":"GET /users/{id}","arguments":{"id":{"in":"path"}}`, `{"name":"export","request":"GET /users/export"}`
	shop := func(specs ...string) Command {
		c, list := putREST("shop", 1), []record.Operation{}
		for _, spec := range specs {
			list = append(list, record.Operation{Name: strings.Split(spec, `"`)[3], Spec: []byte(spec)})
		}
		slices.Reverse(list) // in order of name
		c.Operations = record.EncodeOperations(list)
		c.Upstream.Operations = record.OperationSetOf(c.Operations)
		return c
	}
	limit := func(n, window uint64) Command {
		return &PutLimit{Limit: record.Limit{Name: "calls", Limit: n, Window: window, Algorithm: "fixed_window"}}
	}
	virtual := func(of string) Command {
		return &PutVirtual{Virtual: record.Virtual{Name: "desk", Items: []record.VirtualItem{{Of: of}}}}
	}
	ring := func(sealed string) Command { return &PutKeyRing{Ring: record.KeyRing{Sealed: []byte(sealed)}} }
	listing := func(l record.Listing) Command {
		l.Server, l.Description = "crm", "Deals"
		spec, _ := record.Encode(&l)
		return &PutObject{Object: record.Object{Kind: record.ListingKind.ID, Name: "l", Spec: spec}}
	}
	source := func(name string, disabled bool) Command {
		spec, _ := record.Encode(&record.Source{URL: "https://catalog.example", Disabled: disabled})
		return &PutObject{Object: record.Object{Kind: record.SourceKind.ID, Name: name, Spec: spec}}
	}
	officialDisabled := func(v *View) bool {
		var s record.Source
		o, err := v.Object(0, record.SourceKind, record.OfficialSource)
		return err == nil && record.Decode(o.Spec, &s) == nil && s.Disabled
	}
	publicListing, salesListing := listing(record.Listing{Public: true}), listing(record.Listing{VisibleTo: []string{"group:corp#sales"}})
	block := record.Guardrail{Action: record.ActionBlock}
	knownService := guardrail("known", record.Guardrail{Webhook: "https://check.example"}, "server/other")
	public := []record.CacheRule{{What: record.CacheTool, Name: "read", TTL: 1000, Public: true}}
	refresh := &FinishRefresh{Key: account, Version: login, Tokens: record.Tokens{Sealed: []byte("new")}}
	approve := commands{
		&RequestApproval{Arguments: []byte("{}"), Approval: record.Approval{
			Binding: testID(2), Requester: record.Party{Principal: bob}, Server: "crm", Tool: "pay", Guardrails: []string{"g"}, Self: true, DecideWithin: 60_000, UseWithin: 60_000,
		}},
		&DecideApproval{ID: 1, Binding: testID(2), Decision: record.Decision{By: record.Party{Principal: bob}, Allow: true}},
	}
	use := commands{&UseApproval{ID: 1, Binding: testID(2), Attempt: testID(3)}}
	used := func(v *View) bool {
		a, _ := v.ApprovalWith(0, testID(2))
		return a.State == record.ApprovalUsed
	}
	observe := &ObserveUsers{Observations: []Observation{{User: bob, Identity: record.Identity{Name: "Bob", Email: "bob@example.org", Status: record.EmailVerified, Issued: 1}}}}
	// The ID of sam is an address.
	sam := record.Principal{Issuer: "corp", Subject: "sam@example.org"}
	samAs := func(sub byte) Command {
		return &ObserveUsers{Observations: []Observation{{User: sam, Identity: record.Identity{Issued: 1 << 50, Account: record.Account{Sub: record.Hash{sub}}}}}}
	}
	samConnects := &PutConnection{Connection: record.Connection{Key: record.ConnectionKey{Credential: "keys", User: sam}, Generation: generation, Tokens: record.Tokens{Sealed: []byte("s")}}}
	release := &ReleaseAddress{Email: sam.Subject, From: sam}
	object := func(kind *record.Kind, name string, spec record.Spec) Command {
		encoded, _ := record.Encode(spec)
		return &PutObject{Object: record.Object{Kind: kind.ID, Name: name, Spec: encoded}}
	}
	fixed := func(secret, header string) Command {
		return &PutCredential{Credential: record.Credential{Name: "fixed", Kind: record.CredentialHeader, Header: header, Secret: []byte(secret)}}
	}
	withFixed := commands{fixed("all", "X-Tenant"), upstream(record.Upstream{HeaderCredential: "fixed"})}
	disabled := func(alias string) func(*View) bool {
		return func(v *View) bool { u, _ := v.Upstream(0, alias); return u.Disabled }
	}
	withholds := func(name string) func(*View) bool {
		return func(v *View) bool {
			h, _ := v.HiddenTools(0)
			rule := h.Compile().Rule("shop", name)
			return rule != nil && rule.By == record.RestoreActor
		}
	}
	caching := func(rules ...record.CacheRule) commands {
		for i := range rules {
			rules[i].What, rules[i].TTL = record.CacheTool, 1000
		}
		return commands{upstream(record.Upstream{Cache: rules})}
	}
	publicRules := func(want ...string) func(*View) bool {
		return func(v *View) bool {
			u, _ := v.Upstream(0, "crm")
			var names []string
			for _, r := range u.Cache {
				if r.Public {
					names = append(names, r.Name)
				}
			}
			return slices.Equal(names, want)
		}
	}
	everything, read := record.CacheRule{Name: "*", Public: true}, record.CacheRule{Name: "read", Public: true}
	check := func(credential string) Command {
		return guardrail("check", record.Guardrail{Webhook: "https://check.example", Credential: credential}, "server/crm")
	}
	checkBlocks := func(v *View) bool {
		o, err := v.Object(0, record.GuardrailKind, "check-kept-1")
		return err == nil && guardrailOf(&o).Action == record.ActionBlock
	}
	second, shortSessions := []string{"https://second.example/mcp"}, record.DefaultSessionSettings()
	shortSessions.TTL = 60_000
	var many []string
	for i := range maxWithheldOperations + 1 {
		many = append(many, fmt.Sprint("op", i))
	}
	base := commands{
		&PutCredential{Credential: record.Credential{Name: "keys", Kind: record.CredentialKey, Login: record.Login{Personal: true, Origins: []string{"https://crm.example"}}}},
		&PutConnection{Connection: record.Connection{Key: account, Generation: generation, Tokens: record.Tokens{Sealed: []byte("old")}}},
		&CreateSession{Session: record.Session{ID: "S", Principal: bob, State: record.Initializing}},
		upstream(record.Upstream{}), virtual("tool/crm/*"), limit(10, 60_000), guardrail("g", block, "server/crm"), ring("first"),
	}
	for want, c := range map[string]struct {
		how           Treatment
		before, later commands
		holds         func(*View) bool // after the change is preserved
	}{
		"upstream crm was disabled": {how: Restriction, later: commands{upstream(record.Upstream{Disabled: true})}},
		"upstream crm was removed":  {how: Restriction, later: commands{&RemoveUpstream{Alias: "crm"}}},
		"upstream crm was pinned":   {how: Restriction, later: commands{upstream(record.Upstream{Pin: record.PinChanges})}},
		"changes (preserved by dis": {
			how: Restriction, before: commands{&PutUpstream{Upstream: record.Upstream{Alias: "git", Transport: record.TransportClient}}},
			later: commands{&PutUpstream{Upstream: record.Upstream{Alias: "git", Transport: record.TransportStdio, Command: "git", Pin: record.PinChanges}}},
			holds: func(v *View) bool { u, _ := v.Upstream(0, "git"); return u.Disabled },
		},
		"crm no longer has the pin off": {
			how: Restriction, before: commands{upstream(record.Upstream{Pin: record.PinOff})},
			later: commands{
				upstream(record.Upstream{}),
				&ReviewItems{Review: record.Review{Alias: "crm", Rejected: [][]byte{make([]byte, record.SliceDigestBytes)}}},
			},
			holds: func(v *View) bool { u, _ := v.Upstream(0, "crm"); return u.Pin == record.PinReport },
		},
		"git rejects more": {
			how: Restriction, before: commands{&PutUpstream{Upstream: record.Upstream{Alias: "git", Transport: record.TransportClient}}},
			later: commands{&ReviewItems{Review: record.Review{Alias: "git", RejectedTools: []uint32{7}}}},
			holds: func(v *View) bool { r, _ := v.Review(0, "git"); return slices.Contains(r.RejectedTools, 7) },
		},
		"wiki holds more tools": {
			how: Restriction,
			later: commands{
				&PutUpstream{Upstream: record.Upstream{Alias: "wiki", Transport: record.TransportClient}},
				&SwapSlice{Slice: record.Slice{ID: record.SliceID{Alias: "wiki"}, Digest: make([]byte, record.SliceDigestBytes), Waiting: []uint32{7}}},
			},
			holds: func(v *View) bool { r, _ := v.Review(0, "wiki"); return slices.Contains(r.History.Waiting, 7) },
		},
		"upstream crm was changed":   {how: Undone, later: commands{upstream(record.Upstream{RequestTimeout: 5000})}},
		"crm no longer shares its":   {how: Restriction, before: commands{upstream(record.Upstream{SessionMode: record.ModeShared, Cache: public})}, later: commands{upstream(record.Upstream{SessionMode: record.ModePerPrincipal})}},
		"crm shares fewer cached":    {how: Restriction, before: commands{upstream(record.Upstream{Cache: public})}, later: commands{upstream(record.Upstream{})}},
		"shop lost the operations a": {how: Restriction, before: commands{putREST("shop", 1, "a", "b")}, later: commands{putREST("shop", 1, "b", "c")}},
		"shop lost the operation export": {
			how: Restriction, before: commands{shop(get+"}", export)}, later: commands{shop(get + `,"other_routes":["/users/export"]}`)},
			holds: func(v *View) bool { u, _ := v.Upstream(0, "shop"); return u.Disabled },
		},
		"shop lost all of its":               {how: Restriction, before: commands{putREST("shop", 1, "a")}, later: commands{putREST("shop", 1, "b")}},
		"has a changed operation a":          {how: Restriction, before: commands{putREST("shop", 1, "a")}, later: commands{putREST("shop", 2, "a")}, holds: withholds("a")},
		"changed operation get (des":         {how: Undone, before: commands{shop(get + "}")}, later: commands{shop(get + `,"description":"new"}`)}},
		"changed operation get (fix":         {how: Restriction, before: commands{shop(get + "}")}, later: commands{shop(get + `,"fixed":{"tenant":"north"}}`)}, holds: withholds("get")},
		"path of the later operation":        {how: Restriction, before: commands{shop(get + "}")}, later: commands{shop(get+"}", export)}, holds: withholds("get")},
		"too many to hide":                   {how: Restriction, before: commands{putREST("shop", 1, many...)}, later: commands{putREST("shop", 2, many...)}, holds: disabled("shop")},
		"crm was changed in identity_header": {how: Restriction, later: commands{upstream(record.Upstream{IdentityHeader: "X-User"})}, holds: disabled("crm")},
		"crm was changed in weights": {
			how: Restriction, before: commands{upstream(record.Upstream{FallbackURLs: second, Balance: record.BalanceURLs})},
			later: commands{upstream(record.Upstream{FallbackURLs: second, Balance: record.BalanceURLs, Weights: []uint32{1, 0}})}, holds: disabled("crm"),
		},
		"crm was changed in sealed_urls": {
			how: Restriction, before: commands{upstream(record.Upstream{FallbackURLs: redacted, SealedURLs: []byte("one")})},
			later: commands{upstream(record.Upstream{FallbackURLs: redacted, SealedURLs: []byte("two")})}, holds: disabled("crm"),
		},
		"crm was changed (fallback_urls":     {how: Undone, later: commands{upstream(record.Upstream{FallbackURLs: second})}},
		"fixed, which was changed in secret": {how: Restriction, before: withFixed, later: commands{fixed("north", "X-Tenant")}, holds: disabled("crm")},
		"fixed, which was changed in header": {how: Restriction, before: withFixed, later: commands{fixed("all", "X-Team")}, holds: disabled("crm")},
		"crm lost its credential fixed":      {how: Restriction, before: withFixed, later: commands{&RemoveCredential{Name: "fixed"}}, holds: disabled("crm")},
		"between users: tool *":              {how: Restriction, before: caching(everything, read), later: caching(everything, read, record.CacheRule{Name: "salary"}), holds: publicRules("read")},
		"it lost a rule: tool salary":        {how: Restriction, before: caching(everything, record.CacheRule{Name: "salary"}), later: caching(everything), holds: publicRules()},
		"caches fewer results":               {how: Restriction, before: caching(record.CacheRule{Name: "pay", EvenIfItWrites: true}), later: caching(record.CacheRule{Name: "pay"})},
		"crm was changed (cache":             {how: Undone, before: caching(read), later: caching(read, record.CacheRule{Name: "*"})},
		"check uses credential fixed":        {how: Restriction, before: commands{fixed("lax", "X-Key"), check("fixed")}, later: commands{fixed("strict", "X-Key")}, holds: checkBlocks},
		"audit has stricter rules": {
			how: Restriction, later: commands{&PutAuditSettings{Settings: record.AuditSettings{Rules: []record.AuditRule{{Before: true}}}}},
			holds: func(v *View) bool { s, _ := v.AuditSettings(0); return len(s.Rules) == 1 && s.Rules[0].Before },
		},
		"processes as widely":           {how: Restriction, before: commands{upstream(record.Upstream{SessionMode: record.ModePerPrincipal})}, later: commands{upstream(record.Upstream{})}},
		"has lower limits (ttl":         {how: Restriction, later: commands{&PutSessionSettings{Settings: shortSessions}}},
		"audit has other rules":         {how: Unresolved, later: commands{&PutAuditSettings{Settings: record.AuditSettings{Rules: []record.AuditRule{{Level: record.AuditNone}}}}}},
		"key ring had its keys revoked": {how: Restriction, later: commands{ring("revoked")}},
		"key ring was changed":          {how: Undone, later: commands{ring("second")}},
		"source s was changed in url":   {how: Restriction, before: commands{source("s", false)}, later: commands{object(record.SourceKind, "s", &record.Source{URL: "https://other.example"})}},
		"(status: none -> \"deleted\")": {how: Restriction, before: commands{publicListing}, later: commands{object(record.ListingKind, "l", &record.Listing{Server: "hr", Description: "Deals", Public: true})}},
		"virtual desk was narrowed":     {how: Restriction, later: commands{virtual("tool/crm/read")}},
		"virtual desk was removed":      {how: Restriction, later: commands{&RemoveVirtual{Name: "desk"}}},
		"limit calls was tightened":     {how: Restriction, later: commands{limit(5, 60_000)}},
		"limit calls was changed":       {how: Undone, later: commands{limit(50, 60_000)}},
		"calls was changed (preserved by adding the later version as calls-kept-1": {how: Restriction, later: commands{limit(50, 3_600_000)}},
		"usage of limit calls":      {how: Carried, later: commands{&NoteUsage{Put: []record.Usage{{Limit: "calls", Window: 1, Used: 3}}}}},
		"guardrail g was tightened": {how: Restriction, later: commands{guardrail("g", block, "server/crm", "server/hr")}},
		"official was disabled":     {how: Carried, later: commands{source("official", true)}, holds: officialDisabled},
		"official was redirected":   {how: Carried, later: commands{source("official", false)}, holds: officialDisabled},
		"source s was disabled":     {how: Restriction, before: commands{source("s", false)}, later: commands{source("s", true)}},
		"source s was removed":      {how: Restriction, before: commands{source("s", false)}, later: commands{&RemoveObject{Kind: record.SourceKind.ID, Name: "s"}}},
		"source s was changed":      {how: Undone, before: commands{source("s", true)}, later: commands{source("s", false)}},
		"listing l was changed":     {how: Undone, before: commands{salesListing}, later: commands{listing(record.Listing{Public: true})}},
		"listing l was removed":     {how: Restriction, before: commands{listing(record.Listing{})}, later: commands{&RemoveObject{Kind: record.ListingKind.ID, Name: "l"}}},
		"listing l was hidden": {how: Restriction, before: commands{publicListing}, later: commands{listing(record.Listing{})}, holds: func(v *View) bool {
			o, _ := v.Object(0, record.ListingKind, "l")
			spec, err := o.Decode()
			return err == nil && !spec.(*record.Listing).Public
		}},
		"guardrail r was tightened": {
			how: Restriction, before: commands{guardrail("r", record.Guardrail{Detect: []string{"card"}, Action: record.ActionRedact}, "*")},
			later: commands{guardrail("r", record.Guardrail{Detect: []string{"card"}, Action: record.ActionBlock}, "*")},
		},
		"blocks instead of redacting, which": {
			how: Restriction, before: commands{guardrail("r", record.Guardrail{Detect: []string{"card"}, Action: record.ActionRedact}, "server/crm"), knownService},
			later: commands{
				&RemoveObject{Kind: record.GuardrailKind.ID, Name: "r"}, &PutVirtual{Virtual: record.Virtual{Name: "front-desk", Items: []record.VirtualItem{{Of: "tool/crm/*"}}}},
				guardrail("s", record.Guardrail{Webhook: "https://check.example"}, "server/front-desk"),
			},
		},
		"hide matches from a later": {
			how: Restriction, before: commands{guardrail("r", record.Guardrail{Detect: []string{"card"}, In: record.InArguments, Action: record.ActionRedact}, "tool/crm/*"), knownService},
			later: commands{&RemoveObject{Kind: record.GuardrailKind.ID, Name: "r"}, guardrail("s", record.Guardrail{Webhook: "https://check.example"}, "server/crm")},
		},
		"removed (preserved by disabling it)": {how: Restriction, later: commands{&RemoveUpstream{Alias: "crm"}, upstream(record.Upstream{HostHeader: "test.example"})}},
		"was changed in protocol_version":     {how: Restriction, later: commands{&RemoveUpstream{Alias: "crm"}, upstream(record.Upstream{ProtocolVersion: "2026-07-28"})}},
		"r blocks instead of redacting": {
			how: Restriction, before: commands{guardrail("r", record.Guardrail{Detect: []string{"card"}, In: record.InArguments, Action: record.ActionRedact}, "*")},
			later: commands{guardrail("r", record.Guardrail{Detect: []string{"card"}, Action: record.ActionApprove}, "*")},
		},
		"upstream crm was removed (preserved": {how: Restriction, later: commands{
			&RemoveUpstream{Alias: "crm"}, &PutUpstream{Upstream: record.Upstream{Alias: "crm", Transport: record.TransportHTTP, URL: "https://other.example/mcp"}},
		}},
		"g was changed (preserved by adding the later version as g-kept-1": {how: Restriction, later: commands{guardrail("g", block, "server/hr")}},
		"guardrail g was removed":         {how: Undone, later: commands{&RemoveObject{Kind: record.GuardrailKind.ID, Name: "g"}}},
		"gained tool/crm/pay":             {how: Restriction, later: commands{&HideTools{Of: []string{"tool/crm/pay"}}}},
		"firewall denies":                 {how: Restriction, later: commands{&PutFirewall{Firewall: record.Firewall{Rules: []record.FirewallRule{{Protocol: "tcp", Source: "10.0.0.1", Deny: true}}}}}},
		"crm rejects more":                {how: Restriction, later: commands{&ReviewItems{Review: record.Review{Alias: "crm", Rejected: [][]byte{make([]byte, record.SliceDigestBytes)}}}}},
		"taint web of user:corp#bob":      {how: Restriction, later: commands{&PutTaint{Key: record.TaintKey{User: bob}, Name: "web", For: 60_000}}},
		"session of user:corp#bob":        {how: Restriction, later: commands{&MoveSession{ID: "S", To: record.Dead, ByAdmin: true, Reason: record.EndedByAdmin}}},
		"bob to keys was removed":         {how: Restriction, later: commands{&RemoveConnections{Connections: []ConnectionAt{{account, login}}}}},
		"of token/ci was revoked":         {how: Restriction, later: commands{&PutToken{Token: record.Token{Name: "ci", Hash: hash, Principal: bob, Declared: true}}, &RevokeToken{Name: "ci"}}},
		"tool/crm/pay was used":           {how: Carried, before: approve, later: use, holds: used},
		"approval a-1 of user:corp#b":     {how: Carried, later: slices.Concat(approve, use), holds: used},
		"its call may have run":           {how: Unresolved, before: approve},
		"had all tokens revoked":          {how: Restriction, later: commands{&SignOutUser{User: bob, All: true}}},
		"address ownership changed":       {how: Restriction, later: commands{observe}},
		"name and address erased":         {how: Restriction, before: commands{observe}, later: commands{&EraseAudit{User: &bob, Erasure: record.Erasure{Of: record.ErasureOf("user:corp#bob")}}}},
		"had the name and address":        {how: Restriction, later: commands{observe, &EraseAudit{User: &bob, Erasure: record.Erasure{Of: record.ErasureOf("user:corp#bob")}}}},
		"had an address released":         {how: Restriction, later: commands{observe, &ReleaseAddress{Email: observe.Observations[0].Identity.Email, From: bob}}},
		"released to another account":     {how: Restriction, before: commands{samAs(1)}, later: commands{release, samAs(2)}},
		"example.org to keys was removed": {how: Restriction, before: commands{samAs(1), samConnects}, later: commands{release, samAs(2), samConnects}},
		"ownership changed for some": {how: Restriction, before: commands{observe}, later: commands{
			&ObserveUsers{Observations: []Observation{{User: sam, Identity: observe.Observations[0].Identity}}},
		}},
		"was seen under another subject claim": {how: Carried, before: commands{observe}, later: commands{
			&ObserveUsers{Observations: []Observation{{User: sam, FormerIDs: []string{bob.Subject}}}},
		}, holds: func(v *View) bool {
			u, _ := v.User(0, bob)
			return slices.Equal(u.OtherSubjects, []string{sam.Subject}) && !UserIsIdle(&u, new(record.Presence), 1<<60)
		}},
		"issuer corp had the ID": {how: Carried, later: commands{&RecordIssuer{Name: "corp", ID: "https://id.example"}}},
		"issuer corp had the subject claim oid": {
			how: Carried, before: commands{&RecordIssuer{Name: "corp", ID: "https://id.example", Claim: "sub"}},
			later: commands{&RecordIssuer{Name: "corp", ID: "https://id.example", Claim: "oid"}},
			holds: func(v *View) bool {
				for h := range v.IssuerHistories(0) {
					return slices.Equal(h.Claims, []string{"sub", "oid"}) && h.ClaimChanged != 0
				}
				return false
			},
		},
		"node n3 had its certificates revoked": {how: Restriction, later: commands{&RevokeNode{"n3", 9}, &RevokeNode{"n3", 5}}, holds: func(v *View) bool {
			r, _ := viewRecord[record.RevokedNode](v, "n3", tableRevokedNode.textKey(0, "n3"))
			return r.Cutoff == 9
		}},
		"calls of tool/crm/export were sent": {how: Carried, later: commands{createClaim(1, testID(7))}, holds: func(v *View) bool {
			id, _ := v.TaskWith(0, testID(7))
			claim, _ := v.Task(0, id)
			return claim.Reason == record.TaskRestored && claim.HoldsAt(v.Meta().LogTime)
		}},
		"has newer tokens": {how: Carried, later: commands{ring("second"), refresh}, holds: func(v *View) bool {
			c, _ := v.Connection(0, account)
			return string(c.Tokens.Sealed) == "new from second to first"
		}},
		"guardrail hook was added":        {how: Restriction, before: commands{knownService}, later: commands{guardrail("hook", record.Guardrail{Webhook: "https://check.example"}, "*")}},
		"(request_timeout: none -> 5000)": {how: Undone, later: commands{upstream(record.Upstream{RequestTimeout: 5000, Disabled: true})}},
		"url: https://crm.example/mcp -> https://crm.example/mcp?api_key=HIDDEN)": {how: Undone, later: commands{
			&PutUpstream{Upstream: record.Upstream{Alias: "crm", Transport: "http", URL: "https://crm.example/mcp?api_key=0123456789abcdef"}},
		}},
		"(usage: users -> totals)": {
			how: Restriction, before: commands{&PutAuditSettings{Settings: record.AuditSettings{Usage: record.UsageUsers}}},
			later: commands{&PutAuditSettings{Settings: record.AuditSettings{Usage: record.UsageTotals}}},
		},
		"audit was tightened (calls": {how: Restriction, later: commands{&PutAuditSettings{Settings: record.AuditSettings{Calls: true}}}, holds: func(v *View) bool {
			s, _ := v.AuditSettings(0)
			return s.Calls && s.UsageMode() == record.UsageTotals
		}},
		"of bob@example.org was taken from corp#bob": {how: Restriction, before: commands{observe}, later: commands{&ReleaseAddress{Email: "bob@example.org", From: bob}}},
		"listing l was hidden from all":              {how: Restriction, before: commands{salesListing}, later: commands{listing(record.Listing{VisibleTo: []string{"group:corp#hr"}})}},
	} {
		t.Run(want, func(t *testing.T) {
			view := func(m *Machine) *View {
				v, err := m.View()
				if err != nil {
					t.Fatal(err)
				}
				t.Cleanup(v.Close)
				return v
			}
			later, err := view(stateAfter(t, slices.Concat(base, c.before, c.later)...)).LaterState()
			if err != nil {
				t.Fatal(err)
			}
			m := stateAfter(t, slices.Concat(base, c.before)...)
			merge := Merge{Later: []*LaterState{later, later}, Keys: namedKeys{}, Reseal: func(from, to record.KeyRing, _, _ string, sealed []byte) ([]byte, error) {
				return slices.Concat(sealed, []byte(" from "), from.Sealed, []byte(" to "), to.Sealed), nil
			}}
			expect := func(listed bool) {
				t.Helper()
				want := want
				if !merge.KeepRestrictions && c.how == Restriction { // the plan then names no means
					want, _, _ = strings.Cut(want, " (preserved")
				}
				found, err := merge.Plan(view(m), 0)
				if err != nil || listed != slices.ContainsFunc(found, func(d Difference) bool {
					return d.Treatment == c.how && strings.Contains(d.Record.String()+" "+d.Change, want)
				}) || c.how != Unresolved && slices.ContainsFunc(found, func(d Difference) bool { return d.Treatment == Unresolved }) {
					t.Fatalf("want listed = %t, got %v, %v", listed, found, err)
				}
				for _, d := range found {
					if d.Treatment == Restriction && !merge.KeepRestrictions && strings.Contains(d.Change, "preserved") {
						t.Errorf("without KeepRestrictions, the plan claims that %v %s", d.Record, d.Change)
					}
				}
				if c.holds != nil && c.holds(view(m)) == listed {
					t.Errorf("the state does not match listed = %t", listed)
				}
			}
			for _, merge.KeepRestrictions = range []bool{true, false} {
				expect(true)
			}
			for _, merge.KeepRestrictions = range []bool{false, true} {
				if err := m.Recover(Recovery{Actor: testActor, Merge: merge}); err != nil {
					t.Fatal(err)
				}
				checkDigest(t, m)
				expect(c.how != Carried && (c.how != Restriction || !merge.KeepRestrictions))
			}
		})
	}
}

// mergedObject returns the spec that a restore with KeepRestrictions stores, or nil, and the plan.
func mergedObject(t *testing.T, kind *record.Kind, before, later record.Spec) (record.Spec, []Difference) {
	t.Helper()
	put := func(spec record.Spec) (commands []Command) {
		if spec != nil {
			encoded, _ := record.Encode(spec)
			commands = append(commands, &PutObject{Object: record.Object{Kind: kind.ID, Name: "x", Spec: encoded}})
		}
		return commands
	}
	state, err := viewOf(t, stateAfter(t, put(later)...)).LaterState()
	if err != nil {
		t.Fatal(err)
	}
	m, merge := stateAfter(t, put(before)...), Merge{Later: []*LaterState{state}, KeepRestrictions: true}
	plan, err := merge.Plan(viewOf(t, m), 0)
	if err = cmp.Or(err, m.Recover(Recovery{Actor: testActor, Merge: merge})); err != nil {
		t.Fatal(err)
	}
	o, _ := viewOf(t, m).Object(0, kind, "x")
	spec, _ := o.Decode()
	return spec, plan
}

func TestMergeSendsContentToNoLaterURL(t *testing.T) {
	all, ours, theirs := []string{"*"}, "https://ours.example", "https://intruder.example"
	for _, c := range []struct{ before, later, want record.Spec }{
		{nil, &record.Guardrail{On: all, Webhook: theirs, MayChange: true}, &record.Guardrail{On: all, Action: record.ActionBlock}},
		{nil, &record.Guardrail{On: all, AuthZEN: theirs, Observe: true}, &record.Guardrail{On: all, Action: record.ActionBlock, Observe: true}},
		{nil, &record.Guardrail{On: all, Action: record.ActionApprove, Notify: theirs, NotifyArguments: true}, &record.Guardrail{On: all, Action: record.ActionApprove}},
		{
			&record.Guardrail{On: []string{"server/crm"}, Webhook: ours}, &record.Guardrail{On: []string{"server/crm", "server/hr"}, Webhook: theirs, MayChange: true},
			&record.Guardrail{On: []string{"server/crm"}, Webhook: ours},
		},
	} {
		got, plan := mergedObject(t, record.GuardrailKind, c.before, c.later)
		if !reflect.DeepEqual(got, c.want) || !slices.ContainsFunc(plan, func(d Difference) bool { return d.Treatment == Unresolved && strings.Contains(d.Change, theirs) }) {
			t.Errorf("after %+v, the restore stores %+v with the plan %v, want %+v", c.later, got, plan, c.want)
		}
		blocks := func(d Difference) bool {
			put, ok := d.Command.(*PutObject)
			return ok && d.Treatment == Restriction && guardrailOf(&put.Object).Action == record.ActionBlock && slices.Contains(d.Undo.Args, "x-kept-1")
		}
		if c.before != nil && !slices.ContainsFunc(plan, blocks) {
			t.Errorf("the restored service decides alone, with the plan %v", plan)
		}
	}
}

func TestMergeShowsTheRestoredListingToTheUsersOfBothVersions(t *testing.T) {
	listing := func(description string, visibleTo ...string) *record.Listing {
		return &record.Listing{Server: "crm", Description: description, VisibleTo: visibleTo}
	}
	const hr, sales, everyone = "group:corp#hr", "group:corp#sales", "issuer:corp"
	for _, c := range []struct{ before, later, want *record.Listing }{
		{listing("ours", hr), listing("theirs", everyone), listing("ours", hr)},
		{listing("ours"), listing("theirs", everyone), listing("ours", everyone)},
		{listing("ours", everyone), listing("theirs", hr, "group:other#hr"), listing("ours", hr)},
		{listing("ours", hr, sales), listing("theirs", sales, "group:corp#it"), listing("ours", sales)},
	} {
		if got, _ := mergedObject(t, record.ListingKind, c.before, c.later); !reflect.DeepEqual(got, c.want) {
			t.Errorf("%+v and %+v merge to %+v, want %+v", c.before, c.later, got, c.want)
		}
	}
}

func TestMergeIgnoresTheSealingOfAURL(t *testing.T) {
	put := func() Command {
		return &PutUpstream{Upstream: record.Upstream{Alias: "crm", Transport: "http", URL: "https://crm.example/?key=one"}}
	}
	seal := &SealUpstream{Alias: "crm", IfRevision: 1 << 40, Redacted: record.URLSecrets{URLs: []string{"https://crm.example/?key=HIDDEN#redacted"}}, Sealed: []byte("one")}
	later, err := viewOf(t, stateAfter(t, put(), seal)).LaterState()
	if err != nil {
		t.Fatal(err)
	}
	if plan, err := (Merge{Later: []*LaterState{later}}).Plan(viewOf(t, stateAfter(t, put())), 0); err != nil || len(plan) > 0 {
		t.Errorf("the plan is %v, %v", plan, err)
	}
}

func TestMergeNamesTheGuardrailsFromWhichALaterRedactionHidesContent(t *testing.T) {
	put := func(name, action string) Command {
		spec, _ := record.Encode(&record.Guardrail{On: []string{"*"}, Detect: []string{"card"}, Action: action})
		return &PutObject{Object: record.Object{Kind: record.GuardrailKind.ID, Name: name, Spec: spec}}
	}
	later, err := viewOf(t, stateAfter(t, put("stop", record.ActionBlock), put("mask", record.ActionRedact))).LaterState()
	if err != nil {
		t.Fatal(err)
	}
	plan, err := Merge{Later: []*LaterState{later}}.Plan(viewOf(t, stateAfter(t, put("stop", record.ActionBlock))), 0)
	if !slices.ContainsFunc(plan, func(d Difference) bool {
		return d.Treatment == Unresolved && strings.Contains(d.Change, "before guardrail stop")
	}) {
		t.Errorf("the plan is %v, %v", plan, err)
	}
}

func TestMergeBlocksACheckThatGotAnotherCredential(t *testing.T) {
	check := func(credential string) *record.Guardrail {
		return &record.Guardrail{On: []string{"*"}, Webhook: "https://check.example", Credential: credential}
	}
	_, plan := mergedObject(t, record.GuardrailKind, check("lax"), check("strict"))
	if !slices.ContainsFunc(plan, func(d Difference) bool {
		return d.Treatment == Restriction && slices.Contains(d.Undo.Args, "x-kept-1")
	}) {
		t.Errorf("the plan is %v", plan)
	}
}

func TestMergeKeepsAChangedSubjectClaimAtAnOlderVersion(t *testing.T) {
	issuer := func(claim string) Command { return &RecordIssuer{Name: "corp", ID: "https://id.example", Claim: claim} }
	later, err := viewOf(t, stateAfter(t, issuer("sub"), issuer("oid"))).LaterState()
	if err != nil {
		t.Fatal(err)
	}
	m := newTest(t)
	if _, err := m.Apply([]Entry{envelopeEntry(t, 1, 1, propose(&InitCluster{ID: testID(1), Name: "prod", Timeline: record.Timeline{Number: 1}}), propose(&SetClusterVersion{Version: 5}), propose(issuer("")))}); err != nil {
		t.Fatal(err)
	}
	if plan, err := (Merge{Later: []*LaterState{later}}).Plan(viewOf(t, m), 0); !strings.Contains(fmt.Sprint(plan), "had the subject claim sub") {
		t.Errorf("the plan is %v, %v", plan, err)
	}
}

func TestMergeRemovesALoginThatAnotherAdministratorReplaced(t *testing.T) {
	m := &merging{t: NewDraft(viewOf(t, stateAfter(t)), testActor, 0).tx, later: new(LaterState), listed: make(map[string]bool)}
	mergeConnection(m, &record.Connection{Login: 1}, &record.Connection{Login: 2, By: testActor})
	if len(m.found) != 1 || m.found[0].Treatment != Restriction {
		t.Errorf("the plan is %v", m.found)
	}
}

func TestIntersectedAuditRulesAreAsStrictAsBothLists(t *testing.T) {
	servers, users := []string{"server/a", "server/b", "server/c"}, []string{"user:corp#a", "user:corp#b", "user:corp#c"}
	random := rand.New(rand.NewPCG(1, 2))
	generate := func() (rules []record.AuditRule) {
		some := func(all []string) []string {
			return slices.DeleteFunc(slices.Clone(all[:2]), func(string) bool { return random.IntN(2) == 0 })
		}
		for range random.IntN(4) {
			r := record.AuditRule{
				Subjects: some(users), On: some(servers), Level: []record.AuditLevel{record.AuditNone, record.AuditCalls, record.AuditEverything}[random.IntN(3)],
				Arguments: []record.AuditArguments{record.ArgumentsNone, record.ArgumentNames, record.ArgumentsHashed, record.ArgumentsPlain}[random.IntN(4)],
			}
			if r.Before = r.Level != record.AuditNone && random.IntN(2) == 0; r.Arguments == record.ArgumentsPlain {
				r.Fields = some(users)
			}
			rules = append(rules, r)
		}
		return rules
	}
	for range 2000 {
		own, later := generate(), generate()
		both, tightened := intersectAuditRules(own, later)
		if !tightened {
			both = own
		}
		for _, server := range servers {
			for _, user := range users {
				ruleOf := func(rules []record.AuditRule) record.AuditRule {
					rules = append(slices.Clip(rules), record.AuditRule{})
					return rules[slices.IndexFunc(rules, func(r record.AuditRule) bool {
						return (len(r.On) == 0 || slices.Contains(r.On, server)) && (len(r.Subjects) == 0 || slices.Contains(r.Subjects, user))
					})]
				}
				if got := ruleOf(both); !reflect.DeepEqual(got, tightenAuditRule(tightenAuditRule(got, ruleOf(own)), ruleOf(later))) {
					t.Fatalf("%+v and %+v give %+v, which is less strict for %s on %s", own, later, both, user, server)
				}
			}
		}
		if _, again := intersectAuditRules(both, later); again {
			t.Fatalf("%+v and %+v give %+v, which a second restore would change", own, later, both)
		}
	}
}
