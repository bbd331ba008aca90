package record

import (
	"bytes"
	"cmp"
	"encoding/hex"
	"flag"
	"math"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/mcpraft/mcpraft/internal/fault"
)

var rewrite = flag.Bool("rewrite", false, "write the golden files")

var alice = Principal{Issuer: "https://idp.example", Subject: "alice"}

// samples has one of each record, with every field set.
func samples() map[string]any {
	return map[string]any{
		"entry": &Entry{
			Type: TypeTool, Key: "search", Metadata: map[string]string{"b": "2", "a": "1"}, OwnerNode: "node-1",
			Location: "https://tools.example/search", Created: 1 << 40, Updated: 2 << 40, Revision: 5, Principal: alice,
		},
		"upstream-rest": &Upstream{
			Alias: "shop", Transport: TransportREST, URL: "https://shop.example/v2", OpenAPI: `{"tags":["orders"]}`, MaxResult: 4096,
			Operations: OperationSetOf(EncodeOperations([]Operation{{"a", []byte("{}")}})),
		},
		"credential-query": &Credential{Name: "maps", Kind: CredentialQuery, Query: []string{"api_key"}, Secret: []byte("sealed")},
		"credential-private-key": &Credential{
			Name: "crm", Kind: CredentialOAuth, TokenURL: "https://id.example/token", ClientID: "gateway", Secret: []byte("sealed"), AuthMethod: AuthPrivateKey, Issuer: "https://id.example",
		},
		"credential-assertion": &Credential{Name: "crm", Kind: CredentialOAuth, TokenURL: "https://id.example/token", ClientID: "gateway", ClientAssertion: "workload"},
		"credential-variables": &Credential{Name: "db", Kind: CredentialVariables, Variables: []string{"DB_URL"}, Secret: []byte("sealed")},
		"credential-user":      &Credential{Name: "wiki", Kind: CredentialBasic, User: "gateway", Secret: []byte("sealed")},
		"credential-basic":     &Credential{Name: "wiki", Kind: CredentialKey, Basic: true, Login: Login{Personal: true, Origins: []string{"https://wiki.example"}}},
		"session": &Session{
			ID: "session-1", Principal: alice, ClientID: "client-1", State: Suspended, Created: 1 << 40, LastActive: 2 << 40,
			TTL: 60_000, Protocol: "2025-06-18", Capabilities: []byte(`{}`), Metadata: map[string]string{"tier": "gold"},
			OwnerNode: "node-1", Transport: "streamable-http", AuthMethod: "jwt", ByAdmin: true, Reason: "abuse", Ended: 3 << 40, Revision: 5,
			Endpoint: "github", ClientInfo: []byte(`{"name":"ide"}`), LogLevel: "warning", Attachments: []Attachment{
				{Alias: "files", Protocol: "2024-11-05"},
				{Alias: "github", Protocol: "2025-11-25", Session: []byte("sealed"), Subscriptions: []string{"note://a", "note://b"}, Events: []byte{2, 7}, Site: 1},
			},
		},
		"call": &Call{
			ID: ID{1}, Session: "session-1", RequestID: []byte(`"r-1"`), Alias: "github", Protocol: "2025-11-25",
			UpstreamSession: []byte("sealed"), UpstreamRequest: []byte("7"), LastEventID: []byte("e-1"), Expires: 3 << 40,
		},
		"call-request": &Call{ID: ID{1}, Session: "session-1", RequestID: []byte("1"), Alias: "github", LastEventID: []byte("e-1"), Request: []byte("sealed")},
		"token": &Token{
			Name: "ci", Hash: bytes.Repeat([]byte{0xab}, TokenHashBytes), KeyID: 3, Principal: alice, ClientID: "build",
			Admin: true, Scopes: []string{"mcp:call"}, Created: 1 << 40, Expires: 3 << 40, Revision: 5,
		},
		"token-personal": &Token{Name: "laptop", Hash: bytes.Repeat([]byte{0xab}, TokenHashBytes), KeyID: 3, Principal: alice, Limited: true, Owned: true},
		"token-roles": &Token{
			Name: "ci", Hash: bytes.Repeat([]byte{0xab}, TokenHashBytes), KeyID: 3, Principal: alice, Created: 1 << 40, Revision: 5,
			Roles: []HeldRole{{Role: "viewer"}, {Role: "user", On: []string{"server/crm"}}},
		},
		"token-sessions": &Token{Name: "ci", Hash: bytes.Repeat([]byte{0xab}, TokenHashBytes), Principal: alice, Sessions: BackendNode},
		"token-creators": &Token{Name: "ci", Hash: bytes.Repeat([]byte{0xab}, TokenHashBytes), Principal: alice, Creators: []Principal{alice}},
		"token-declared": &Token{Name: "ci", Hash: bytes.Repeat([]byte{0xab}, TokenHashBytes), Principal: alice, Declared: true},
		"object":         &Object{Kind: 1000, Name: "sunday", Spec: []byte{0xa0}, Created: 1 << 40, Updated: 2 << 40, Revision: 5},
		"ownership":      &Ownership{Object: ObjectID{KindUpstream, "crm"}, Owner: "platform", Restricts: []string{RestrictsDisabled}, DriftBy: alice, DriftAt: 1 << 40},
		"applied":        &Applied{Owner: DirectoryOwner, Plan: "0123", Directory: Directory{Hash: []byte("hash"), Timeline: Timeline{Number: 1}, At: 1 << 40}, Revision: 5},
		"role": &Role{
			Name: "crm-user", Permissions: []string{MayCallTools}, Resources: []string{"tool/crm/*", "!tool/crm/delete_*"},
			When: "args.amount <= 500", Description: "Works with customers", Created: 1 << 40, Updated: 2 << 40, Revision: 5,
		},
		"grant": &Grant{
			Subject: "group:https://id.example#sales", Role: "crm-user", On: []string{"server/crm"}, Scopes: []string{"crm"},
			Expires: 3 << 40, By: alice, At: 1 << 40, Revision: 5,
		},
		"grant-parts": &Grant{
			Subject: "user:https://id.example#bob", Role: "user", On: []string{"tool/crm/search"}, By: alice, At: 1 << 40, Revision: 5,
			Also: []GrantPart{{On: []string{"tool/crm/config"}, Scopes: []string{"crm"}, Expires: 3 << 40}},
		},
		"block":             &Block{Subject: "user:https://id.example#bob", Reason: "lost laptop", Until: 3 << 40, By: alice, At: 1 << 40, Revision: 5},
		"block-offboarding": &Block{Subject: "user:https://id.example#bob", Reason: "left", By: alice, At: 1 << 40, Revision: 5, Kind: BlockOffboarding},
		"access":            &Access{Settings: AccessSettings{Mode: AccessEnforce, Disclose: true, MaxStaleness: 30_000}, Roles: 1, Grants: 2, Blocks: 3, Revision: 5},
		"keyring":           &KeyRing{Sealed: []byte("sealed keys"), Updated: 2 << 40, Revision: 5},
		"settings":          new(DefaultSessionSettings()),
		"settings-backend":  &SessionSettings{TTL: 60_000, MaxTotal: 100, MaxPerPrincipal: 10, CleanupInterval: 1000, TombstoneTTL: 1000, Backend: BackendMemory},
		"upstream": &Upstream{
			Alias: "github", Transport: TransportHTTP, URL: "https://mcp.example/github", SessionMode: "shared",
			RequestTimeout: 30_000, SecretRef: "github", Pool: Pool{Size: 4, MaxOverflow: 2, KeepAlive: 60_000, Timeout: 1000},
			Disabled: true, Metadata: map[string]string{"team": "tools"}, Created: 1 << 40, Updated: 2 << 40, Revision: 5,
			FallbackURLs: []string{"https://other.example/github"}, FailoverTimeout: 20_000,
			HealthCheck: HealthCheck{Interval: 10_000, Timeout: 2000, Threshold: 2},
		},
		"upstream-stdio": &Upstream{
			Alias: "files", Transport: TransportStdio, Command: "mcp-files", SessionMode: ModePerSession,
			Recovery: RecoverRelocate, FailoverTimeout: 20_000, Created: 1 << 40, Updated: 2 << 40, Revision: 6,
		},
		"upstream-plain": &Upstream{Alias: "lab", Transport: TransportTCP, URL: "tcp://lab.example:7443", Created: 1 << 40, Updated: 2 << 40, Revision: 7, Plain: true},
		"upstream-cached": &Upstream{Alias: "crm", Transport: TransportHTTP, URL: "https://crm.example/mcp", Created: 1 << 40, Updated: 2 << 40, Revision: 8, Cache: []CacheRule{
			{What: CacheTool, Name: "search_*", TTL: 300_000, MaxSize: 1000, Public: true, IgnoreEvents: true, IgnoreWrites: true, WriteThrough: true, EvenIfItWrites: true},
			{What: CacheLists, TTL: 1000},
		}},
		"upstream-connection": &Upstream{
			Alias: "crm", Transport: TransportHTTP, URL: "https://crm.example/mcp", Created: 1 << 40, Updated: 2 << 40, Revision: 9,
			ProtocolVersion: "2025-11-25", HostHeader: "localhost:8000", ServerName: "crm.internal", ServerCA: "PEM", ClientCredential: "cert-crm",
		},
		"upstream-restarted": &Upstream{Alias: "files", Transport: TransportStdio, Command: "mcp-files", Created: 1 << 40, Updated: 2 << 40, Revision: 6, RestartRequests: 2},
		"upstream-sandboxed": &Upstream{Alias: "files", Transport: TransportStdio, Command: "mcp-files", Created: 1 << 40, Updated: 2 << 40, Revision: 6, RequireSandbox: SandboxStrict},
		"member-sandboxes": &Member{
			Node: "node-1", Disk: ID{1}, Process: ID{2}, PeerAddr: "10.0.0.1:7442", Supports: 3, Commands: []string{"files"},
			Sandboxes: []Sandbox{{Command: "files", Level: SandboxStrict, Enforced: SandboxShield, Detail: "no namespaces"}},
		},
		"member-packages": &Member{
			Node: "node-1", Disk: ID{1}, Process: ID{2}, PeerAddr: "10.0.0.1:7442", Supports: 8,
			Runners:       []Runner{{Command: "packages", Packages: []string{"pypi:*"}, ScopesSignals: true}},
			Installations: []Installation{{ID: InstallationID("packages", strings.Repeat("0", 64)), Problem: "not found in PATH: uv"}},
		},
		"upstream-package": &Upstream{
			Alias: "time", Transport: TransportStdio, Command: "packages",
			Package: &Package{
				Source: PackageSource{Name: "pypi:time@1.0", Extras: []string{"all"}, With: []string{"mcp<2"}, Python: "3.12", Prerelease: "allow"},
				Bin:    "time", Args: []string{"${ZONE}"}, Env: map[string]string{"LEVEL": "info"}, PersonalEnv: "KEY",
			},
			Locks: []PackageLock{{Source: PackageSource{Name: "pypi:time@0.9"}, Python: "3.12", Digest: strings.Repeat("0", 64), Bytes: 100}},
		},
		"upstream-pinned": &Upstream{Alias: "files", Transport: TransportStdio, Command: "mcp-files", Created: 1 << 40, Updated: 2 << 40, Revision: 6, Pin: PinChanges},
		"review": &Review{
			Alias: "files", Seen: &Seen{Key: SeenKey, Generation: 4, Pages: 2}, Approved: [][]byte{bytes.Repeat([]byte{0xab}, SliceDigestBytes)},
			Rejected: [][]byte{bytes.Repeat([]byte{0xcd}, SliceDigestBytes)}, By: alice, At: 2 << 40, Revision: 6,
		},
		"token-holder": &Token{
			Name: "laptop", Hash: bytes.Repeat([]byte{0xab}, TokenHashBytes), Principal: alice, Grants: GrantsAdded,
			Holding: &Holding{Holder: Holder{Term: 1, Delegate: 2}, Since: 3, SharesUntil: 4, Passed: 5},
		},
		"user-holder":     &User{Principal: alice, Term: 1},
		"session-holder":  &Session{ID: "s", Principal: alice, State: Active, TTL: 1000, Holder: Holder{Term: 1, Delegate: 2}},
		"approval-holder": &Approval{Requester: Party{Principal: alice}, Server: "crm", Tool: "delete", Guardrails: []string{"confirm"}, Self: true, DecideWithin: 60_000, UseWithin: 60_000, Binding: ID{1}, Holder: Holder{Term: 1, Delegate: 2}},
		"files-holder":    &Files{ID: FilesID{Alias: "notes", User: alice, Holder: Holder{Term: 1, Delegate: 2}}, Node: "node-1", FirstUsed: 3},
		"review-lasting": &Review{
			Alias: "files", RejectedTools: []uint32{8},
			History: ToolHistory{Waiting: []uint32{7}, Removed: []string{"refund"}, Last: &Seen{Generation: 5, Pages: 1}, Pin: PinChanges, Overrides: []ToolOverride{{Tools: []string{"refund"}, Hint: HintDestructive}}},
		},
		"member": &Member{
			Node: "node-1", Disk: ID{1}, Process: ID{2}, PeerAddr: "10.0.0.1:7442", AdminAddr: "10.0.0.1:7441",
			MCPAddr: "10.0.0.1:7440", Binary: "1.0.0", Supports: 1, Started: 1 << 40, Revision: 5,
			Commands: []string{"files", "memory"},
		},
		"claim": &Claim{Name: "archiver", Node: "node-1", Process: ID{15: 0x11}, Acquired: 1_700_000_000_000 << 16, Token: 8},
		"credential": &Credential{
			Name: "tracker", Kind: CredentialOAuth, Header: "X-Token", TokenURL: "https://id.example/token", ClientID: "gateway",
			Scopes: []string{"read"}, Resource: "https://tracker.example/", Secret: []byte("sealed secret"),
			Token: []byte("sealed token"), TokenExpires: 3 << 40, Created: 1 << 40, Updated: 2 << 40, Revision: 5,
		},
		"credential-certificate": &Credential{
			Name: "cert-crm", Kind: CredentialCertificate, Secret: []byte("sealed key pair"), CertificateSubject: "CN=gateway", CertificateExpires: 4 << 40,
		},
		"credential-login": &Credential{
			Name: "login-crm", Kind: CredentialLogin, TokenURL: "https://id.example/token", ClientID: "gateway", Login: Login{
				Personal: true, Origins: []string{"https://crm.example"}, Issuer: "https://id.example", AuthorizeURL: "https://id.example/authorize",
				RevokeURL: "https://id.example/revoke", RegisterURL: "https://id.example/register", RedirectURL: "https://mcp.example/connections/crm/callback",
				Registration: RegistrationDynamic, AuthMethod: "none", Params: []string{"prompt=consent"}, NamesIssuer: true,
				Generation: 5, Catalog: alice, ClientRejected: 3 << 40,
			},
		},
		"connection": &Connection{
			Key: ConnectionKey{Credential: "login-crm", User: alice}, Generation: 5, Scopes: []string{"read"}, Upstream: "crm", Checked: 2 << 40,
			Tokens: Tokens{Sealed: []byte("sealed tokens"), Issued: 2 << 40, Expires: 3 << 40, Refreshable: true},
			Login:  6, Version: 7, Created: 1 << 40, Used: 2 << 40, WantedScopes: []string{"write"}, NeedsLogin: true,
			Refresh: Refresh{Node: "node-1", Process: ID{2}, At: 3 << 40, Failures: 2, Reason: "timeout", Forced: 2 << 40},
		},
		"connection-shared": &Connection{Key: ConnectionKey{Credential: "login-crm"}, Tokens: Tokens{Sealed: []byte("sealed tokens")}, By: alice},
		"user":              &User{Principal: alice, Profile: Profile{Groups: []string{"sales"}}, SignIns: []ID{{1}}},
		"user-identity": &User{
			Principal: alice, Profile: Profile{Groups: []string{"sales"}}, SignIns: []ID{{1}}, Addresses: []Hash{AddressOf(alice.Issuer, "alice@example.org")},
			Identity: Identity{Name: "Alice", Email: "alice@example.org", Status: EmailVerified, Issued: 1}, FirstSeen: 2, SignedOut: 3, Revoked: 4, Rejected: 5, Erased: 6,
			Accounts: []Account{{Client: Hash{7}, Sub: Hash{8}}}, Released: true, ErasedAddress: Hash{9},
		},
		"user-browser":  &User{Principal: alice, BrowserSignedOut: 3},
		"user-subjects": &User{Principal: alice, OtherSubjects: []string{"2"}},
		"address":       &Address{Hash: AddressOf(alice.Issuer, "alice@example.org"), Owner: alice, Others: []Principal{{Issuer: "corp", Subject: "2"}}, Renamed: []Principal{{Issuer: "corp", Subject: "2"}}},
		"guardrail": &Guardrail{
			Description: "Checks refunds.", On: []string{"server/crm"}, Except: []string{"tool/crm/search"}, Who: []string{"group:corp#sales"}, When: "args.amount > 500",
			Webhook: "https://dlp.example/check", Credential: "dlp", MayChange: true, Timeout: 1e9, OnError: OnErrorAllow, In: InArguments, Action: ActionApprove, Observe: true,
			By: ByOthers, Approvals: 2, DecideWithin: 60e9, UseWithin: 30e9, Notify: "https://chat.example/hook", NotifyFormat: NotifyWebhook, NotifyCredential: "chat", NotifyArguments: true,
		},
		"guardrail-detect":   &Guardrail{On: []string{"*"}, Detect: []string{"secrets"}, Patterns: []string{"ACME-[0-9]+"}, Action: ActionRedact},
		"guardrail-size":     &Guardrail{On: []string{"*"}, MaxSize: 64 << 10, Action: ActionTruncate},
		"guardrail-teams":    &Guardrail{On: []string{"*"}, AuthZEN: "https://pdp.example", QualifiedIDs: true, Action: ActionApprove, NotifyFormat: NotifyTeams, NotifyURLCredential: "teams"},
		"guardrail-authzen":  &Guardrail{On: []string{"*"}, AuthZEN: "https://pdp.example/access/v1/evaluation"},
		"guardrail-taint":    &Guardrail{On: []string{"server/web"}, Taint: "untrusted", For: 3600e9},
		"taints":             &Taints{Key: TaintKey{User: alice, Client: "editor"}, List: []Taint{{Name: "untrusted", Expires: 1 << 40}}},
		"approval-arguments": &ApprovalArguments{ID: 17, Binding: ID{1}, Sealed: []byte("sealed")},
		"approval": &Approval{
			Binding: ID{1}, Requester: Party{Principal: alice, Creators: []Principal{alice}}, Client: "editor", Server: "crm", Tool: "refund", Guardrails: []string{"refunds"},
			Needed: 1, Self: true, DecideWithin: 3_600_000, UseWithin: 900_000, Announce: true, ID: 17, Timeline: Timeline{Number: 1, Salt: 2}, State: ApprovalUsed,
			Decisions: []Decision{{By: Party{Principal: alice}, Allow: true, Reason: "checked", At: 2 << 40}}, Round: 1, UsedBy: ID{2}, Created: 1 << 40, Updated: 3 << 40, Expires: 4 << 40, SentAt: 1 << 39,
		},
		"session-tasks": &Session{ID: "s", Principal: alice, State: Active, TTL: 1000, Tasks: true},
		"task-claim":    &Task{ID: TaskID{1}, Principal: Principal{Issuer: "corp", Subject: "ann"}, Server: "crm", Tool: "refund", Retention: 1000, Status: TaskWorking, Bindings: []ID{{2}, {3}}},
		"task-binding":  &TaskBinding{Binding: ID{2}, Task: TaskID{1}},
		"task-page":     &TaskPage{Task: TaskID{1}, Number: 2, Sealed: []byte("sealed")},
		"task": &Task{
			ID: TaskID{1}, Principal: alice, Endpoint: "desk", Server: "crm", Tool: "export", Retention: 3_600_000, Status: TaskCompleted, Owner: TaskOwner{Node: "n1", Process: ID{2}},
			Resumable: true, State: []byte("sealed"), Timeline: Timeline{Number: 1, Salt: 2}, Created: 1 << 40, Updated: 2 << 40, Expires: 3 << 40, Revision: 7,
			Staged: 2, Pages: 2, Bytes: 200_000, ToolError: true, Reason: TaskNodeLost, Read: true,
		},
		"sign-in": &SignIn{
			ID: ID{1}, User: alice, Client: "dcr:0123", ClientName: "Editor", Endpoint: "/mcp", Scopes: []string{"write"}, Admin: true,
			Timeline: Timeline{Number: 1, Salt: 2}, Current: Hash{3}, Previous: Hash{4}, Salt: ID{5}, Created: 1 << 40, Refreshed: 2 << 40, Ended: 3 << 40,
		},
		"upstream-identity": &Upstream{
			Alias: "wiki", Transport: TransportHTTP, URL: "https://wiki.example/mcp", IdentityHeader: "Authorization", ForwardHeaders: []string{"X-Tenant"},
		},
		"source": &Source{URL: "https://catalog.example", Credential: "corp", Disabled: true},
		"upstream-origin": &Upstream{Alias: "wiki", Transport: TransportStdio, Command: "wiki", Origin: &UpstreamOrigin{
			Source: "corp", Name: "com.example/wiki", Version: "1.0.0", Digest: "sha256:00", Variant: "npm:wiki", Inputs: map[string]string{"region": "eu"},
		}},
		"upstream-withhold": &Upstream{Alias: "wiki", Transport: TransportHTTP, URL: "https://wiki.example/mcp", WithholdIncompatible: true},
		"upstream-home":     &Upstream{Alias: "notes", Transport: TransportStdio, Command: "notes", Files: FilesKeep, NodeHome: true},
		"upstream-files":    &Upstream{Alias: "notes", Transport: TransportStdio, Command: "notes", Files: FilesKeep},
		"files-archived": &Files{
			ID: FilesID{Alias: "notes"}, Node: "n1", Former: []FormerFiles{{Node: "n2", At: 4, Retained: true, Sent: true}}, Created: 3, Discarded: 2,
			Recovered: HomeRecovery{At: 7, NewMachine: true, Uncertain: true},
			Transfer:  HomeTransfer{ID: ID{1}, To: "n3", Archive: ID{2}},
			Archive:   HomeArchive{ID: ID{2}, At: 6, Key: []byte{7}, Bytes: 8, Files: 9, Stored: 10, HomeCreated: 1, Damaged: true},
		},
		"files": &Files{
			ID: FilesID{Alias: "notes", User: Principal{Issuer: "corp", Subject: "ann"}}, Node: "n1", Since: 5, Home: true,
			Paths: []string{"/srv/notes.db"}, Written: true, Former: []FormerFiles{{Node: "n2", At: 4, Moved: true}},
		},
		"moves":             &Moves{Alias: "notes", From: "n1", To: "n2", At: 5, Vacated: []VacatedSlot{{Slot: "0", Node: "n2"}}},
		"upstream-headers":  &Upstream{Alias: "wiki", Transport: TransportHTTP, URL: "https://wiki.example/mcp", HeaderCredential: "fixed-wiki", EventWebhooks: true},
		"upstream-download": &Upstream{Alias: "notes", Transport: TransportStdio, Command: "notes", Downloads: DownloadsOn, HadSharedKey: true},
		"upstream-sealed":   &Upstream{Alias: "wiki", Transport: TransportHTTP, URL: "https://wiki.example/mcp?key=HIDDEN#redacted", SealedURLs: []byte("sealed")},
		"upstream-overrides": &Upstream{Alias: "wiki", Transport: TransportHTTP, URL: "https://wiki.example/mcp", Overrides: []ToolOverride{
			{Tools: []string{"*"}, Except: []string{"search"}, Set: map[string]JSONText{"owner": `"acme"`, "limit": "5"}, Hint: HintDestructive},
		}},
		"upstream-balance": &Upstream{Alias: "crm", Transport: TransportHTTP, URL: "https://a.example/mcp", FallbackURLs: []string{"https://b.example/mcp"}, Balance: BalanceURLs, Weights: []uint32{95, 5}},
		"virtual": &Virtual{
			Name: "support", Title: "Support desk", Instructions: "Look for the customer first.", Items: []VirtualItem{
				{Of: "tool/github/search", As: "find", Title: "Find", Description: "Finds issues.", Pinned: true},
				{Of: "resource/files/file:///srv/docs/*"},
			}, Created: 1 << 40, Updated: 2 << 40, Revision: 5,
		},
		"hidden": &HiddenTools{Rules: []HidingRule{
			{Of: "tool/*/delete_*", By: alice, At: 1 << 40},
			{Of: "tool/crm/delete_draft", Shown: true, By: alice, At: 2 << 40},
		}, Revision: 5},
		"producer": &Producer{ID: ID{1}, Node: "node-1", Opened: 1 << 40, Superseded: 2 << 40, Revision: 5},
		"slice": &Slice{
			ID: SliceID{Alias: "github", Key: "team-a"}, Generation: 5, Pages: 2, Items: Counts{30, 5, 4, 1}, Bytes: 9000, Digest: bytes.Repeat([]byte{0xcd}, SliceDigestBytes),
			Upstream: 4, Modern: true, Protocol: "2026-07-28", Capabilities: []byte(`{"tools":{}}`), ServerInfo: []byte(`{"name":"s"}`),
			Instructions: "Be kind.", TTL: 60_000, Quarantined: []Quarantined{{Kind: ListTools, Name: "bad", Reason: "no schema"}}, Hidden: 2,
			Truncated: true, Error: "unreachable", Failed: 3 << 40, Listed: 2 << 40, Announced: []uint64{7, 0, 0, 5}, Revision: 8,
		},
		"slice-failure": &Slice{ID: SliceID{Alias: "github"}, Digest: make([]byte, SliceDigestBytes), Upstream: 4, Error: "rejected", Failure: ListFailure{Cause: "http_status", Status: 503}},
		"slice-removed": &Slice{ID: SliceID{Alias: "github"}, Digest: make([]byte, SliceDigestBytes), Upstream: 4, Removed: []string{"refund"}},
		"slice-waiting": &Slice{ID: SliceID{Alias: "github"}, Digest: make([]byte, SliceDigestBytes), Upstream: 4, Waiting: []uint32{7}},
		"slice-clients": &Slice{ID: SliceID{Alias: "github"}, Digest: make([]byte, SliceDigestBytes), Upstream: 4, FromClients: true},
		"page": &SlicePage{Slice: SliceID{Alias: "github", Key: "team-a"}, Generation: 5, Number: 1, Items: []ListItem{
			{Kind: ListTools, Name: "search", Raw: []byte(`{"name":"search"}`)},
			{Kind: ListPrompts, Name: "greet", Raw: []byte(`{"name":"greet"}`)},
		}},
		"staging": &Staging{Slice: SliceID{Alias: "github", Key: "team-a"}, Generation: 5, Pages: 2, Items: Counts{30, 5, 4, 1}, Bytes: 9000},
		"archive": &Archive{
			Timeline: Timeline{Number: 1, Salt: 0x5f3a90c1}, Sequence: 12, First: 1, Last: 88999, LastTime: 1 << 40, Hash: Hash{1}, Advanced: 2 << 40, Gaps: 1, Gapped: 3 << 40,
			Backup: &Backup{ID: "20260512T140210Z-88120-5f3a90c1", Index: 88120, LogTime: 1 << 40, Taken: 2 << 40}, Revision: 5,
			Listed:  &Verification{Backup: "20260512T140210Z-88120-5f3a90c1", Depth: DepthFiles, At: 5 << 40},
			Decoded: &Verification{Backup: "20260512T140210Z-88120-5f3a90c1", Depth: DepthDecode, TookMS: 900, At: 4 << 40},
			Drilled: &Verification{Backup: "20260512T140210Z-88120-5f3a90c1", Depth: DepthDrill, TookMS: 41_000, At: 3 << 40},
		},
		"label": &Label{
			Name: "before-upgrade", Timeline: Timeline{Number: 1, Salt: 0x5f3a90c1}, Index: 88120, LogTime: 1 << 40, By: alice, Revision: 5,
		},
		"epoch": &Epoch{Term: 3, Node: "node-1", Process: ID{2}, Binary: "1.0.0", Supports: 1, Started: 1 << 40, Revision: 5},
	}
}

func hexLines(data []byte) string {
	var b strings.Builder
	for len(data) > 0 {
		n := min(len(data), 32)
		b.WriteString(hex.EncodeToString(data[:n]) + "\n")
		data = data[n:]
	}
	return b.String()
}

func TestGoldenRecords(t *testing.T) {
	for name, v := range samples() {
		data, err := Marshal(v)
		if err != nil {
			t.Fatal(err)
		}
		path := filepath.Join("testdata", "golden", name+".hex")
		if *rewrite {
			if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
				t.Fatal(err)
			}
			if err := os.WriteFile(path, []byte(hexLines(data)), 0o644); err != nil {
				t.Fatal(err)
			}
		}
		want, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		if hexLines(data) != string(want) {
			t.Errorf("%s is now\n%sand was\n%s", name, hexLines(data), want)
		}
		back := reflect.New(reflect.TypeOf(v).Elem()).Interface()
		if err := Unmarshal(data, back); err != nil || !reflect.DeepEqual(v, back) {
			t.Errorf("%s is read back as %+v, %v", name, back, err)
		}
		// The kind of the sample object is declared only in the tests of other packages.
		if v, ok := v.(interface{ Validate() error }); ok && name != "object" {
			if err := v.Validate(); err != nil {
				t.Error(err)
			}
		}
	}
	claim, err := Marshal(samples()["claim"])
	if err != nil {
		t.Fatal(err)
	}
	page, err := os.ReadFile("../../docs/format/record.md")
	if err != nil || !strings.Contains(string(page), hexLines(claim)) {
		t.Errorf("docs/format/record.md does not show\n%s%v", hexLines(claim), err)
	}
}

// onlyStdio are the fields of an Upstream that the sample of one over HTTP must not
// set: of URL and Command, of SecretRef and Credential, one is valid. The sample of
// the other sets these and some that both have.
var onlyStdio = map[string]bool{"Command": true, "Credential": true, "Recovery": true}

func TestSamplesSetEveryField(t *testing.T) {
	for name, v := range samples() {
		value := reflect.ValueOf(v).Elem()
		for i := range value.NumField() {
			field := value.Type().Field(i)
			skip := name == "upstream" && onlyStdio[field.Name] || name == "upstream-stdio" && (!onlyStdio[field.Name] || field.Name == "Credential")
			if strings.HasPrefix(name, "upstream") && (name == "upstream-pinned" || field.Name == "Pin") { // likewise
				skip = (name == "upstream-pinned") != (field.Name == "Pin")
			}
			if strings.HasPrefix(name, "upstream") && (name == "upstream-plain" || field.Name == "Plain") {
				skip = (name == "upstream-plain") != (field.Name == "Plain")
			}
			if strings.HasPrefix(name, "upstream") && (name == "upstream-cached" || field.Name == "Cache") {
				skip = (name == "upstream-cached") != (field.Name == "Cache")
			}
			connection := slices.Contains([]string{"ProtocolVersion", "HostHeader", "ServerName", "ServerCA", "ClientCredential"}, field.Name)
			if strings.HasPrefix(name, "upstream") && (name == "upstream-connection" || connection) {
				skip = (name == "upstream-connection") != connection
			}
			if strings.HasPrefix(name, "upstream") && (name == "upstream-restarted" || field.Name == "RestartRequests") {
				skip = (name == "upstream-restarted") != (field.Name == "RestartRequests")
			}
			if sandbox := field.Name == "RequireSandbox" || field.Name == "Sandboxes"; sandbox || strings.Contains(name, "-sandbox") {
				skip = strings.Contains(name, "-sandbox") != sandbox
			}
			if name == "token" || name == "token-roles" { // as it was released, and with what it has got since
				skip = (name == "token") == (field.Name == "Roles")
			}
			if strings.HasPrefix(name, "token") && (name == "token-sessions" || field.Name == "Sessions") {
				skip = (name == "token-sessions") != (field.Name == "Sessions")
			}
			if strings.HasPrefix(name, "token") && (name == "token-creators" || field.Name == "Creators") {
				skip = (name == "token-creators") != (field.Name == "Creators")
			}
			if strings.HasPrefix(name, "token") && (name == "token-declared" || field.Name == "Declared") {
				skip = (name == "token-declared") != (field.Name == "Declared")
			}
			if personal := field.Name == "Limited" || field.Name == "Owned"; strings.HasPrefix(name, "token") && (name == "token-personal" || personal) {
				skip = (name == "token-personal") != personal
			}
			if strings.HasPrefix(name, "credential") {
				skip = (name == "credential-certificate") != strings.HasPrefix(field.Name, "Certificate")
			}
			if login := field.Name == "Login"; strings.HasPrefix(name, "credential") && (login || name == "credential-login") {
				skip = (name == "credential-login") != login
			}
			if identity := field.Name == "IdentityHeader" || field.Name == "ForwardHeaders"; identity || name == "upstream-identity" {
				skip = (name == "upstream-identity") != identity
			}
			if balance := field.Name == "Balance" || field.Name == "Weights"; balance || name == "upstream-balance" {
				skip = (name == "upstream-balance") != balance
			}
			if withhold := field.Name == "WithholdIncompatible"; withhold || name == "upstream-withhold" {
				skip = (name == "upstream-withhold") != withhold
			}
			if headers := field.Name == "HeaderCredential" || field.Name == "EventWebhooks"; headers || name == "upstream-headers" {
				skip = (name == "upstream-headers") != headers
			}
			if downloads := field.Name == "Downloads" || field.Name == "HadSharedKey"; downloads || name == "upstream-download" {
				skip = (name == "upstream-download") != downloads
			}
			if files := field.Name == "Files"; files || name == "upstream-files" {
				skip = (name == "upstream-files") != files
			}
			if home := field.Name == "NodeHome"; home || name == "upstream-home" {
				skip = (name == "upstream-home") != home
			}
			if sealed := field.Name == "SealedURLs"; sealed || name == "upstream-sealed" {
				skip = (name == "upstream-sealed") != sealed
			}
			if overrides := field.Name == "Overrides"; overrides || name == "upstream-overrides" {
				skip = (name == "upstream-overrides") != overrides
			}
			if origin := field.Type == reflect.TypeFor[*UpstreamOrigin](); origin || name == "upstream-origin" {
				skip = (name == "upstream-origin") != origin
			}
			if strings.HasPrefix(name, "guardrail") { // its checks exclude each other, so the goldens share the fields
				of := map[string]string{"Detect": "-detect", "Patterns": "-detect", "MaxSize": "-size", "AuthZEN": "-authzen", "Taint": "-taint", "For": "-taint", "QualifiedIDs": "-teams", "NotifyURLCredential": "-teams"}
				skip = name != "guardrail"+of[field.Name]
			}
			if field.Name == "Tasks" || name == "session-tasks" {
				skip = (name == "session-tasks") != (field.Name == "Tasks")
			}
			if name == "task" || name == "task-claim" {
				skip = (name == "task-claim") != (field.Name == "Bindings")
			}
			if strings.HasPrefix(name, "slice") {
				skip = name != cmp.Or(map[string]string{"Failure": "slice-failure", "Removed": "slice-removed", "Waiting": "slice-waiting", "FromClients": "slice-clients"}[field.Name], "slice")
			}
			if name == "review" || name == "review-lasting" {
				skip = (name == "review-lasting") != (field.Name == "RejectedTools" || field.Name == "History")
			}
			if name == "call" || name == "call-request" {
				skip = (name == "call-request") != (field.Name == "Request")
			}
			if rest := slices.Contains([]string{"Operations", "OpenAPI", "MaxResult"}, field.Name); rest || name == "upstream-rest" {
				skip = (name == "upstream-rest") != rest
			}
			if own := []string{"credential-query", "credential-user", "credential-basic", "credential-variables"}; strings.HasPrefix(name, "credential") {
				if of := "credential-" + strings.ToLower(field.Name); slices.Contains(own, name) || slices.Contains(own, of) {
					skip = name != of
				}
			}
			if of := map[string]string{"AuthMethod": "credential-private-key", "Issuer": "credential-private-key", "ClientAssertion": "credential-assertion"}[field.Name]; strings.HasPrefix(name, "credential") {
				if of != "" || name == "credential-private-key" || name == "credential-assertion" {
					skip = name != of
				}
			}
			if packages := slices.Contains([]string{"Package", "Locks", "Runners", "Installations"}, field.Name); packages || strings.Contains(name, "-package") {
				skip = strings.Contains(name, "-package") != packages
			}
			if name == "block" || name == "block-offboarding" {
				skip = (name == "block-offboarding") != (field.Name == "Kind")
			}
			if name == "grant" || name == "grant-parts" {
				skip = (name == "grant-parts") != (field.Name == "Also")
			}
			if name == "connection" || name == "connection-shared" {
				skip = (name == "connection-shared") != (field.Name == "By")
			}
			if name == "user-identity" || name == "user-subjects" {
				skip = (name == "user-subjects") != (field.Name == "OtherSubjects")
			}
			if name == "user-browser" || field.Name == "BrowserSignedOut" {
				skip = (name == "user-browser") != (field.Name == "BrowserSignedOut")
			}
			if holder := slices.Contains([]string{"Holder", "Holding", "Grants", "Term", "FirstUsed"}, field.Name); strings.HasSuffix(name, "-holder") {
				skip = !holder
			} else if holder && value.Field(i).IsZero() {
				skip = slices.Contains([]string{"token", "user", "session", "approval", "files"}, strings.Split(name, "-")[0])
			}
			if archived := i >= 8; name == "files-archived" {
				skip = !archived
			} else if archived && strings.HasPrefix(name, "files") {
				skip = true
			}
			skip = skip || name == "user" && i > 2 // see user-identity
			skip = skip || name == "settings" && field.Name == "Backend"
			if value.Field(i).IsZero() && !skip {
				t.Errorf("golden %s has no %s", name, field.Name)
			}
			if field.Tag.Get("cbor") == "" {
				t.Errorf("%s.%s has no number", name, field.Name)
			}
		}
	}
}

func TestUnmarshalIsStrict(t *testing.T) {
	valid, err := Marshal(samples()["claim"])
	if err != nil {
		t.Fatal(err)
	}
	for name, data := range map[string][]byte{
		"nothing":           nil,
		"another version":   append([]byte{2}, valid[1:]...),
		"what follows":      append(bytes.Clone(valid), 0),
		"a cut":             valid[:len(valid)-1],
		"an unknown field":  {Version, 0xa1, 0x18, 0x63, 0x00},
		"a repeated field":  {Version, 0xa2, 0x01, 0x61, 0x61, 0x01, 0x61, 0x61},
		"an open map":       {Version, 0xbf, 0xff},
		"a tag":             {Version, 0xa1, 0x01, 0xc0, 0x61, 0x61},
		"a text for an int": {Version, 0xa1, 0x05, 0x61, 0x61},
		"a short id":        {Version, 0xa1, 0x03, 0x41, 0x01},
	} {
		if err := Unmarshal(data, new(Claim)); fault.Of(err) != fault.Integrity {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// TestMessagesMayHaveNewFields has a claim as a newer node would send it, and what is
// refused in messages as in records.
func TestMessagesMayHaveNewFields(t *testing.T) {
	newer := []byte{0xa3, 0x01, 0x61, 'a', 0x05, 0x08, 0x18, 0x63, 0xa1, 0x01, 0x81, 0x61, 'x'}
	var c Claim
	if err := DecodeMessage(newer, &c); err != nil || c != (Claim{Name: "a", Token: 8}) {
		t.Errorf("a new field: %+v, %v", c, err)
	}
	for name, data := range map[string][]byte{
		"nothing":                  nil,
		"what follows":             append(bytes.Clone(newer), 0),
		"a cut":                    newer[:len(newer)-1],
		"a repeated field":         {0xa2, 0x01, 0x61, 'a', 0x01, 0x61, 'a'},
		"a new field, repeated":    {0xa2, 0x18, 0x63, 0x00, 0x18, 0x63, 0x00},
		"an open map":              {0xbf, 0xff},
		"a tag in a new field":     {0xa1, 0x18, 0x63, 0xc0, 0x61, 'a'},
		"a new field of 17 levels": append(append([]byte{0xa1, 0x18, 0x63}, bytes.Repeat([]byte{0x81}, 16)...), 0),
		"a text for an int":        {0xa1, 0x05, 0x61, 'a'},
	} {
		if err := DecodeMessage(data, new(Claim)); err == nil {
			t.Errorf("%s is taken", name)
		}
	}
}

func TestSameValueHasSameBytes(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		m := rapid.MapOf(rapid.String(), rapid.String()).Draw(rt, "metadata")
		again := make(map[string]string)
		keys := sortedKeys(m)
		for i := range keys {
			again[keys[len(keys)-1-i]] = m[keys[len(keys)-1-i]]
		}
		a, errA := Marshal(Entry{Metadata: m})
		b, errB := Marshal(Entry{Metadata: again})
		if errA != nil || errB != nil || !bytes.Equal(a, b) {
			rt.Fatalf("%x, %v and %x, %v", a, errA, b, errB)
		}
	})
}

// TestValidateNamesEveryMistake has one mistake per line, and how the message
// begins to speak of it.
func TestValidateNamesEveryMistake(t *testing.T) {
	long := func(n int) string { return strings.Repeat("x", n+1) }
	pairs := make(map[string]string)
	for i := range MaxMetadataPairs + 1 {
		pairs[long(i)] = ""
	}
	big := map[string]string{"k": long(MaxMetadataValue)}
	total := make(map[string]string)
	for i := range 17 {
		total[long(i)] = long(MaxMetadataValue - 1)
	}
	settings := func(change func(*SessionSettings)) *SessionSettings {
		s := DefaultSessionSettings()
		change(&s)
		return &s
	}
	session := func(change func(*Session)) *Session {
		s := Session{ID: "s", Principal: alice, State: Active, TTL: 60_000}
		change(&s)
		return &s
	}
	slice := func(change func(*Slice)) *Slice {
		s := Slice{ID: SliceID{Alias: "a"}, Digest: make([]byte, SliceDigestBytes), Upstream: 1}
		change(&s)
		return &s
	}
	upstream := func(change func(*Upstream)) *Upstream {
		u := Upstream{Alias: "a", Transport: TransportHTTP, URL: "https://x.example"}
		change(&u)
		return &u
	}
	stdio := func(change func(*Upstream)) *Upstream {
		u := Upstream{Alias: "a", Transport: TransportStdio, Command: "x"}
		change(&u)
		return &u
	}
	for _, c := range []struct {
		v    interface{ Validate() error }
		want string
	}{
		{&Entry{Type: 9, Key: "k"}, "type: 9 is unknown"},
		{&Entry{Type: TypeTool}, "key: is missing"},
		{&Entry{Type: TypeTool, Key: long(MaxKey)}, "key: has 513 bytes, the limit is 512"},
		{&Entry{Type: TypeTool, Key: "\xff"}, "key: is not valid UTF-8"},
		{&Entry{Type: TypeTool, Key: "a\x00b"}, "key: contains a control character"},
		{&Entry{Type: TypeTool, Key: "k", OwnerNode: "-a"}, "owner_node:"},
		{&Entry{Type: TypeTool, Key: "k", OwnerNode: long(MaxName)}, "owner_node: has 64 bytes"},
		{&Entry{Type: TypeTool, Key: "k", Location: long(MaxLocation)}, "location: has 2049 bytes"},
		{&Entry{Type: TypeTool, Key: "k", Metadata: pairs}, "metadata: has 65 pairs"},
		{&Entry{Type: TypeTool, Key: "k", Metadata: big}, "metadata.k: has 4097 bytes"},
		{&Entry{Type: TypeTool, Key: "k", Metadata: total}, "metadata: has "},
		{&Entry{Type: TypeTool, Key: "k", Metadata: map[string]string{"k": "\xff"}}, "metadata.k: is not valid UTF-8"},
		{&Entry{Type: TypeTool, Key: "k", Metadata: map[string]string{"": "v"}}, "metadata key: is missing"},
		{session(func(s *Session) { s.ID = "" }), "id: has 0 characters"},
		{session(func(s *Session) { s.ID = long(MaxSessionID) }), "id: has 129 characters"},
		{session(func(s *Session) { s.ID = "a b" }), "id: has a character outside visible ASCII at position 1"},
		{session(func(s *Session) { s.Principal.Issuer = "" }), "principal.issuer: is missing"},
		{session(func(s *Session) { s.Principal.Subject = long(MaxPrincipal) }), "principal.subject: has 513 bytes"},
		{session(func(s *Session) { s.ClientID = long(MaxClientID) }), "client_id: has 257 bytes"},
		{session(func(s *Session) { s.State = 0 }), "state: 0 is unknown"},
		{session(func(s *Session) { s.TTL = 999 }), "ttl: 999 ms is out of range: must be from 1s to 720h"},
		{session(func(s *Session) { s.TTL = math.MaxUint64 }), "ttl: "},
		{session(func(s *Session) { s.Protocol = long(32) }), "protocol: has 33 bytes"},
		{session(func(s *Session) { s.Capabilities = make([]byte, MaxCapabilities+1) }), "capabilities: has 16385 bytes"},
		{session(func(s *Session) { s.OwnerNode = "A" }), "owner_node:"},
		{session(func(s *Session) { s.Transport = long(32) }), "transport: has 33 bytes"},
		{session(func(s *Session) { s.AuthMethod = long(32) }), "auth_method: has 33 bytes"},
		{session(func(s *Session) { s.Reason = long(MaxReason) }), "reason: has 257 bytes"},
		{settings(func(s *SessionSettings) { s.TTL = 0 }), "ttl: 0 ms is out of range"},
		{settings(func(s *SessionSettings) { s.CleanupInterval = 1 }), "cleanup_interval: 1 ms is out of range"},
		{settings(func(s *SessionSettings) { s.TombstoneTTL = 1 }), "tombstone_ttl: 1 ms is out of range"},
		{settings(func(s *SessionSettings) { s.MaxTotal = 0 }), "max_total: must be from 1 to 100000000, not 0"},
		{settings(func(s *SessionSettings) { s.MaxPerPrincipal = s.MaxTotal + 1 }), "max_per_principal: 1000001 is out of range"},
		{upstream(func(u *Upstream) { u.Alias = long(MaxAlias) }), "alias: has 17 bytes"},
		{upstream(func(u *Upstream) { u.Transport = "" }), `transport: "" is not one of`},
		{upstream(func(u *Upstream) { u.URL = "" }), "url: is missing"},
		{upstream(func(u *Upstream) { u.URL = "ftp://x" }), `url: scheme "ftp" is not http or https`},
		{upstream(func(u *Upstream) { u.URL = "http:///x" }), "url: has no host"},
		{upstream(func(u *Upstream) { u.URL = "http://%zz" }), "url: is not a valid URL"},
		{upstream(func(u *Upstream) { u.URL = "http://a:b@x" }), "url: must not contain credentials; use secret_ref"},
		{upstream(func(u *Upstream) { u.URL = "http://x#y" }), "url: must not have a fragment"},
		{upstream(func(u *Upstream) { u.Transport = TransportWebSocket }), `url: scheme "https" is not ws or wss`},
		{upstream(func(u *Upstream) { u.Transport, u.URL = TransportTCP, "tls://x" }), "url: must have a host and a port"},
		{upstream(func(u *Upstream) { u.Transport, u.URL = TransportTCP, "tls://x:1?a=b" }), "url: must not have a query"},
		{upstream(func(u *Upstream) { u.Transport, u.URL = TransportTCP, "tcp://localhost.example:1" }), "url: tcp:// to a non-loopback address"},
		{upstream(func(u *Upstream) {
			u.Transport, u.URL, u.FallbackURLs = TransportTCP, "tcp://[::1]:1", []string{"tcp://192.0.2.1:1"}
		}), "fallback_urls[0]: tcp:// to a non-loopback address"},
		{upstream(func(u *Upstream) { u.Command = "x" }), "command: requires transport stdio"},
		{upstream(func(u *Upstream) { u.Transport = TransportStdio }), "command: is missing"},
		{upstream(func(u *Upstream) { u.SessionMode = "x" }), `session_mode: "x" is not one of`},
		{upstream(func(u *Upstream) { u.RequestTimeout = 3_600_001 }), "request_timeout: must be at most one hour, not 3600001 ms"},
		{upstream(func(u *Upstream) { u.Pool.Size = MaxPool + 1 }), "pool: size 16385"},
		{stdio(func(u *Upstream) { u.Pool.MaxOverflow = 1025 }), "pool: size 0 and max_overflow 1025 must be at most 1024"},
		{upstream(func(u *Upstream) { u.Pool.KeepAlive = 3_600_001 }), "pool: keep_alive"},
		{upstream(func(u *Upstream) { u.SecretRef = "A" }), "secret_ref:"},
		{upstream(func(u *Upstream) { u.Recovery = RecoverRestart }), "recovery: requires transport stdio"},
		{upstream(func(u *Upstream) { u.FailoverTimeout = 1 }), "failover_timeout: needs fallback_urls with transport http"},
		{upstream(func(u *Upstream) { u.FallbackURLs = []string{"https://y.example", "https://x.example"} }), "fallback_urls[1]: duplicates another URL of this upstream"},
		{upstream(func(u *Upstream) { u.FallbackURLs = []string{"ftp://x"} }), `fallback_urls[0]: scheme "ftp"`},
		{upstream(func(u *Upstream) { u.FallbackURLs = make([]string, 8) }), "fallback_urls: 8 URLs exceed the limit of 7"},
		{upstream(func(u *Upstream) { u.HealthCheck.Interval = 99 }), "health_check: interval and timeout must be from 100 ms"},
		{upstream(func(u *Upstream) { u.HealthCheck.Threshold = 101 }), "health_check: interval"},
		{stdio(func(u *Upstream) { u.FallbackURLs = []string{"https://x.example"} }), "url: cannot be used with transport stdio"},
		{stdio(func(u *Upstream) { u.Recovery = "x" }), `recovery: "x" is not one of restart, relocate, takeover`},
		{stdio(func(u *Upstream) { u.Recovery, u.SessionMode = RecoverTakeover, ModePerSession }), "recovery: takeover requires --isolation shared"},
		{stdio(func(u *Upstream) { u.FailoverTimeout = 3_600_001 }), "failover_timeout: must be at most one hour, not 3600001 ms"},
		{&Member{Node: "A", Disk: ID{1}, Process: ID{1}, PeerAddr: "x"}, "node:"},
		{&Member{Node: "a", Process: ID{1}, PeerAddr: "x"}, "disk: is missing"},
		{&Member{Node: "a", Disk: ID{1}, PeerAddr: "x"}, "process: is missing"},
		{&Member{Node: "a", Disk: ID{1}, Process: ID{1}}, "peer_addr: is missing"},
		{&Member{Node: "a", Disk: ID{1}, Process: ID{1}, PeerAddr: "x", Commands: []string{"b", "a"}}, "commands: must be sorted"},
		{&Member{Node: "a", Disk: ID{1}, Process: ID{1}, PeerAddr: "x", Commands: []string{"rm -rf"}}, "commands:"},
		{&Claim{Node: "a", Process: ID{1}}, "name: is missing"},
		{&Claim{Name: "c", Process: ID{1}}, "node: is missing"},
		{&Claim{Name: "c", Node: "a"}, "process: is missing"},
		{&Producer{Node: "a"}, "id: is missing"},
		{SliceID{Key: "a\nb"}, "alias: is missing; key: contains a control character"},
		{&SlicePage{Slice: SliceID{Alias: "a"}}, "items: has 0 items, must have 1 to 1000"},
		{&SlicePage{Slice: SliceID{Alias: "a"}, Generation: 1, Number: MaxSlicePages}, "number: 200 must be less than 200"},
		{&SlicePage{Slice: SliceID{Alias: "a"}, Generation: 1}, "generation: 1 cannot be used with page 0"},
		{&SlicePage{Slice: SliceID{Alias: "a"}, Items: []ListItem{{}}}, "items[0].kind: 0 is out of range: must be from 1 to 5; items[0].name: is missing; items[0].raw: has 0 bytes"},
		{&SlicePage{Slice: SliceID{Alias: "a"}, Items: []ListItem{{ListPrompts, "b", []byte("{}")}, {ListTools, "c", []byte("{}")}}}, "items[1]: is not in ascending order"},
		{&SlicePage{Slice: SliceID{Alias: "a"}, Items: []ListItem{{ListTools, "b", make([]byte, MaxItemBytes)}, {ListTools, "c", make([]byte, MaxItemBytes)}}}, "items: total 131106 bytes, the limit is 102400"},
		{slice(func(s *Slice) { s.Pages = 1 }), "pages: invalid count 1 for generation 0"},
		{&Slice{ID: SliceID{Alias: "a"}}, "digest: has 0 bytes, must have 32; upstream: the revision is missing"},
		{slice(func(s *Slice) { s.Instructions = long(MaxSliceMeta) }), "instructions: has 16385 bytes"},
		{slice(func(s *Slice) { s.Quarantined = []Quarantined{{}} }), "quarantined[0].kind: 0 is out of range: must be from 1 to 5; quarantined[0].reason: is missing; hidden: 0 is less than the 1 quarantined items"},
		{slice(func(s *Slice) { s.Quarantined, s.Hidden = make([]Quarantined, 65), 65 }), "quarantined: 65 entries exceed the limit of 64"},
		{&Archive{}, "timeline: is missing"},
		{&Archive{Timeline: Timeline{Number: 1}, Sequence: 1, First: 2, Last: 1}, "last: segment 1 cannot end at index 1"},
		{&Backup{ID: long(64), Index: 1}, "id: has 65 bytes"},
		{&Backup{ID: "b"}, "index: is missing"},
		{&Verification{Depth: 4}, "backup: is missing; depth: is 4, must be from 1 to 3"},
		{&Label{}, "name: is missing"},
		{&Label{Name: long(MaxLabel)}, "name: has 65 bytes"},
		{&Label{Name: ".x"}, "name: \".x\" is not a valid label"},
		{&Label{Name: "a/b"}, "name: \"a/b\" is not a valid label"},
		{&Epoch{Node: "a"}, "process: is missing"},
		{Principal{}, "principal.issuer: is missing; principal.subject: is missing"},
	} {
		err := c.v.Validate()
		if fault.Of(err) != fault.Invalid || !strings.Contains(err.Error(), "is not valid: "+c.want) {
			t.Errorf("%+v: %v, want %q", c.v, err, c.want)
		}
	}
}

func TestSessionMovesAreThoseOfItsLife(t *testing.T) {
	legal := map[[2]SessionState]bool{
		{Initializing, Active}: true, {Active, Suspended}: true, {Suspended, Active}: true,
		{Initializing, Terminating}: true, {Active, Terminating}: true, {Suspended, Terminating}: true, {Terminating, Dead}: true,
		{Initializing, Dead}: true, {Active, Dead}: true, {Suspended, Dead}: true,
	}
	for from := range SessionState(7) {
		for to := range SessionState(7) {
			if from.CanMove(to) != legal[[2]SessionState{from, to}] {
				t.Errorf("%v to %v: %v", from, to, from.CanMove(to))
			}
		}
		if back, err := ParseSessionState(from.String()); (err == nil) != from.Valid() || from.Valid() && back != from {
			t.Errorf("%v parses as %v, %v", from, back, err)
		}
	}
}

func TestNamesAreReadBack(t *testing.T) {
	for _, typ := range EntryTypes() {
		if back, err := ParseEntryType(typ.String()); err != nil || back != typ {
			t.Errorf("%v parses as %v, %v", typ, back, err)
		}
	}
	if _, err := ParseEntryType("tools"); fault.Of(err) != fault.Invalid {
		t.Errorf("an unknown type: %v", err)
	}
	rapid.Check(t, func(rt *rapid.T) {
		id := ID(rapid.SliceOfN(rapid.Byte(), 16, 16).Draw(rt, "id"))
		if back, err := ParseID(id.String()); err != nil || back != id {
			rt.Errorf("%v parses as %v, %v", id, back, err)
		}
		timeline := Timeline{rapid.Uint32().Draw(rt, "number"), rapid.Uint32().Draw(rt, "salt")}
		if back, err := ParseTimeline(timeline.String()); err != nil || back != timeline {
			rt.Errorf("%v parses as %v, %v", timeline, back, err)
		}
	})
	for _, s := range []string{"", "1", "1-", "1-123", "x-00000000", "1-0000000g", "4294967296-00000000", "1-00000000-1"} {
		if back, err := ParseTimeline(s); err == nil {
			t.Errorf("%q parses as %v", s, back)
		}
	}
	for _, s := range []string{"", "00", strings.Repeat("g", 32), strings.Repeat("0", 34)} {
		if back, err := ParseID(s); err == nil {
			t.Errorf("%q parses as %v", s, back)
		}
	}
}

func TestLogTimeStopsAtItsEnds(t *testing.T) {
	at := LogTimeAt(time.UnixMilli(1_700_000_000_123))
	if got := at.Time(); got.UnixMilli() != 1_700_000_000_123 {
		t.Errorf("time is %v", got)
	}
	if got := (at + 7).Add(2 * time.Second); got.Sub(at) != 2*time.Second || got&0xffff != 7 {
		t.Errorf("two seconds later is %v after, counter %d", got.Sub(at), got&0xffff)
	}
	if got := at.Add(-math.MaxInt64); got != at.Add(-math.MaxInt64-1) && got > at {
		t.Errorf("long before is %d", got)
	}
	if got := LogTime(5 << 16).Add(-time.Second); got != 0 {
		t.Errorf("before the epoch is %d", got)
	}
	if got := LogTime(math.MaxUint64 - 5).Add(time.Hour); got != math.MaxUint64 {
		t.Errorf("after the end is %d", got)
	}
	if got := LogTimeAt(time.UnixMilli(-5)); got != 0 {
		t.Errorf("before 1970 is %d", got)
	}
}

// FuzzRecord: what is read as a record is written as bytes that read as the
// same, whatever its type; and Validate never panics.
func FuzzRecord(f *testing.F) {
	for _, v := range samples() {
		data, err := Marshal(v)
		if err != nil {
			f.Fatal(err)
		}
		f.Add(data)
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		for name, sample := range samples() {
			v := reflect.New(reflect.TypeOf(sample).Elem()).Interface()
			if Unmarshal(data, v) != nil {
				continue
			}
			if v, ok := v.(interface{ Validate() error }); ok {
				_ = v.Validate()
			}
			first, err := Marshal(v)
			if err != nil {
				t.Fatal(err)
			}
			again := reflect.New(reflect.TypeOf(sample).Elem()).Interface()
			if err := Unmarshal(first, again); err != nil {
				t.Fatalf("%s: %v", name, err)
			}
			second, err := Marshal(again)
			if err != nil || !bytes.Equal(first, second) {
				t.Errorf("%s: %x, then %x, %v", name, first, second, err)
			}
		}
	})
}
