package adminapi

import (
	"bytes"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"os"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
)

func TestTimesAndDurationsKeepTheirValue(t *testing.T) {
	at := TimeOf(time.Date(2026, 11, 23, 10, 0, 0, 123456789, time.UTC))
	data, err := json.Marshal(map[string]any{"at": at, "for": DurationOf(90 * time.Second)})
	if err != nil || string(data) != `{"at":"2026-11-23T10:00:00.123Z","for":"1m30s"}` {
		t.Errorf("JSON = %s, %v", data, err)
	}
	var back Time
	if err := back.UnmarshalText([]byte("2026-11-23T11:00:00.123+01:00")); err != nil || back != at {
		t.Errorf("back = %v, %v", back, err)
	}
	if TimeOf(time.Time{}) != 0 || !Time(0).Time().IsZero() {
		t.Error("no time is not zero")
	}
	var d Duration
	for _, bad := range []string{"", "1", "soon", "1us", "1.0005s"} {
		if err := d.UnmarshalText([]byte(bad)); err == nil {
			t.Errorf("duration %q is taken as %v", bad, d)
		}
	}
}

func TestOnlyARevisionIsAnEntityTag(t *testing.T) {
	if n, err := ParseETag(ETag(42)); n != 42 || err != nil {
		t.Errorf("42 = %d, %v", n, err)
	}
	for _, bad := range []string{"", "42", `"`, `""`, `"0"`, `"042"`, `"+42"`, `"-1"`, `W/"42"`, `"42" `, `"42","43"`, "*", `"99999999999999999999"`, `"4_2"`} {
		if n, err := ParseETag(bad); err == nil {
			t.Errorf("%q is taken as %d", bad, n)
		}
	}
}

func TestEveryKindOfErrorCrossesTheStream(t *testing.T) {
	for k := fault.Kind(1); k.Known(); k++ {
		want := fault.New(k, "what").WithHint("do").WithDetail("a", "b").After(1500 * time.Millisecond)
		var info Info
		status, body := EncodeError(want, Info{Index: 12, Timeline: "1-0000002a"}, "")
		if got := streamError(fault.Kind(status), body, &info); !reflect.DeepEqual(got, want) || info.Index != 12 || info.Timeline != "1-0000002a" {
			t.Errorf("%v became %#v at %+v", k, got, info)
		}
	}
}

// goldens are the first bytes of the promise: what an old client sends and an
// old server answers. docs/format/stream.md shows them.
var goldens = map[string]struct {
	value func() ([]byte, error)
	hex   string
}{
	"register": {
		func() ([]byte, error) {
			return EncodeRequest(&RegisterRequest{
				IfMatch: 7, IdempotencyKey: "k1", Type: "tool", Key: "search",
				Metadata: map[string]string{"a": "b"}, OwnerNode: "n1", Location: "x",
			})
		},
		"a7040705626b310a64746f6f6c0b667365617263680ca1616161620d626e310e6178",
	},
	"whereis": {
		func() ([]byte, error) {
			return EncodeRequest(&WhereIsRequest{Consistency: Bounded, MinIndex: 300, MaxStaleness: 1000, Type: "tool", Key: "a"})
		},
		"a50102021901" + "2c031903e80a64746f6f6c0b6161",
	},
	"receipt": {
		func() ([]byte, error) {
			return EncodeAnswer(Info{Index: 12, Timeline: "1-0000002a", Revision: 8}, Receipt{Revision: 8, Time: 1000})
		},
		"a4010c026a312d30303030303032610508" + "0aa20108021903e8",
	},
	"error": {
		func() ([]byte, error) {
			_, body := EncodeError(fault.New(fault.NotFound, "no such thing").WithHint("look"), Info{}, "r1")
			return body, nil
		},
		"a3016d6e6f2073756368207468696e670264" + "6c6f6f6b04627231",
	},
}

func TestGoldenBytes(t *testing.T) {
	page, err := os.ReadFile("../../docs/format/stream.md")
	if err != nil {
		t.Fatal(err)
	}
	for name, g := range goldens {
		data, err := g.value()
		if err != nil {
			t.Fatal(err)
		}
		if got := hex.EncodeToString(data); got != g.hex {
			t.Errorf("%s = %s, want %s", name, got, g.hex)
		}
		if !strings.Contains(string(page), g.hex) {
			t.Errorf("docs/format/stream.md does not show %s: %s", name, g.hex)
		}
	}
}

func TestEveryOperationIsDescribed(t *testing.T) {
	page, err := os.ReadFile("../../docs/format/stream.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, o := range operations {
		want := fmt.Sprintf("| %d | %s |", o.Op, o.Name)
		if o.Op > MaxOp {
			want = "`" + o.Name + "`"
		}
		if !strings.Contains(string(page), want) {
			t.Errorf("docs/format/stream.md does not describe %s", o.Name)
		}
	}
}

// records are what stands under "Records" in docs/format/stream.md.
var records = map[string]any{
	"principal": Principal{}, "entry": Entry{}, "session": Session{}, "binding": Binding{}, "settings": SessionSettings{},
	"upstream": Upstream{}, "health check": HealthCheck{}, "health": UpstreamHealth{}, "replica": Replica{}, "catalogue": Catalogue{}, "quarantined": Quarantined{}, "incompatible tool": IncompatibleTool{},
	"process": Process{}, "upstream log": UpstreamLog{}, "log line": LogLine{}, "missing log": MissingLog{},
	"pools": Pools{}, "pool state": PoolState{}, "pool": Pool{}, "credential": Credential{}, "token": Token{},
	"virtual server": Virtual{}, "virtual item": VirtualItem{}, "shown item": ShownItem{}, "left item": LeftItem{}, "tool": Tool{}, "hidden": Hidden{}, "definition": Definition{},
	"access": Access{}, "access change": AccessChange{}, "access settings": AccessSettings{}, "settings change": AccessSettingsChange{}, "removal": AccessRemoval{}, "removed grant": RemovedGrant{},
	"role spec": RoleSpec{}, "role": Role{}, "held role": HeldRole{}, "grant spec": GrantSpec{}, "grant part": GrantPart{}, "grant": Grant{}, "block spec": BlockSpec{}, "block": Block{},
	"changed access": ChangedAccess{}, "changed rule": ChangedRule{}, "somebody": Somebody{}, "explanation": Explanation{}, "holder": Holder{}, "identity": Identity{},
	"provisioning": Provisioning{}, "group source": GroupSource{},
	"sandbox": Sandbox{}, "sandbox status": SandboxStatus{}, "process network": ProcessNetwork{}, "host use": HostUse{},
	"review": Review{}, "reviewed": Reviewed{}, "reason": Reason{}, "refusal": Refusal{},
	"origin": record.UpstreamOrigin{}, "upstream login": UpstreamLogin{}, "credential login": LoginSpec{}, "upstream openapi": OpenAPISource{},
	"limit": Limit{}, "limit use": LimitUse{}, "last seen": LastSeen{}, "runner": record.Runner{}, "installation": Installation{}, "node installation": NodeInstallation{}, "problem": Problem{},
	"tool override": record.ToolOverride{}, "withheld tool": WithheldTool{}, "cache rule": CacheRule{}, "node cache": NodeCache{}, "cache level": CacheLevel{}, "cache use": CacheUse{},
	"files on node": FilesOnNode{}, "move": Move{}, "verdict": Verdict{}, "upstream status": UpstreamStatus{}, "dependents": Dependents{},
	"firewall": Firewall{}, "firewall rule": FirewallRule{},
	"node log": NodeLog{}, "node log line": NodeLogLine{}, "member": Member{}, "check": Check{}, "digest check": DigestCheck{}, "status": Status{}, "protection": Protection{}, "worker": Worker{},
}

func TestEveryFieldOfARecordIsDescribed(t *testing.T) {
	text, err := os.ReadFile("../../docs/format/stream.md")
	if err != nil {
		t.Fatal(err)
	}
	page := strings.ReplaceAll(string(text), " (bytes of JSON)", "")
	described := make(map[reflect.Type]bool)
	for _, record := range records {
		described[reflect.TypeOf(record)] = true
	}
	for name, record := range records {
		var fields []string
		for _, f := range wireFields(reflect.TypeOf(record)) {
			fields = append(fields, fmt.Sprintf("%d %s", f.key, f.name))
			if f.of.Kind() == reflect.Struct && !described[f.of] {
				t.Errorf("%s of %s is a record that is not described", f.name, name)
			}
		}
		if row := fmt.Sprintf("| %s | %s |\n", name, strings.Join(fields, ", ")); !strings.Contains(page, row) {
			t.Errorf("docs/format/stream.md lacks %s", row)
		}
	}
}

// A wireField is a field as it crosses the stream.
type wireField struct {
	key  int
	name string       // in JSON
	of   reflect.Type // its own, or that of its elements
}

func wireFields(record reflect.Type) (list []wireField) {
	for _, f := range reflect.VisibleFields(record) {
		tag, _, _ := strings.Cut(f.Tag.Get("cbor"), ",")
		key, err := strconv.Atoi(tag)
		if err != nil {
			continue // its fields are listed
		}
		of := f.Type
		if of.Kind() == reflect.Slice || of.Kind() == reflect.Pointer {
			of = of.Elem()
		}
		name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
		list = append(list, wireField{key, name, of})
	}
	slices.SortFunc(list, func(a, b wireField) int { return a.key - b.key })
	return list
}

// requests has one empty request of each operation.
func requests() []request {
	return []request{
		new(RegisterRequest), new(UnregisterRequest), new(WhereIsRequest), new(EntriesRequest),
		new(CreateSessionRequest), new(SessionsRequest), new(SessionRequest), new(KillSessionRequest),
		new(SuspendSessionRequest), new(ResumeSessionRequest), new(SessionSettingsRequest), new(PutSessionSettingsRequest),
		new(PutUpstreamRequest), new(UpstreamsRequest), new(UpstreamRequest), new(RemoveUpstreamRequest),
		new(MembersRequest), new(AddMemberRequest), new(PromoteMemberRequest), new(DemoteMemberRequest),
		new(RemoveMemberRequest), new(LeaderRequest), new(TransferLeaderRequest), new(InitClusterRequest),
		new(StatusRequest), new(DigestRequest), new(WorkersRequest),
		new(CreateTokenRequest), new(TokensRequest), new(TokenRequest), new(RevokeTokenRequest), new(RotateKeysRequest), new(PutTokenRolesRequest),
		new(PutCredentialRequest), new(CredentialsRequest), new(CredentialRequest), new(RemoveCredentialRequest),
		new(UpstreamLogRequest), new(PoolsRequest),
		new(PutVirtualRequest), new(VirtualsRequest), new(VirtualRequest), new(RemoveVirtualRequest),
		new(ToolsRequest), new(HideToolsRequest),
		new(AccessRequest), new(ChangeAccessRequest), new(ExplainRequest), new(WhoRequest), new(WhoAmIRequest), new(ReviewRequest),
		new(DefinitionsRequest), new(JudgeRequest),
		new(PutLimitRequest), new(LimitsRequest), new(LimitRequest), new(RemoveLimitRequest), new(LimitUsageRequest),
		new(AuditSettingsRequest), new(PutAuditSettingsRequest),
		new(FirewallRequest), new(PutFirewallRequest), new(TestFirewallRequest), new(NumbersRequest), new(ClusterStatusRequest), new(LogsRequest), new(MeRequest),
		new(CacheStatusRequest), new(ClearCacheRequest),
	}
}

func TestRequestsAndOperationsAreOneToOne(t *testing.T) {
	list := requests()
	rows := slices.DeleteFunc(Operations(), func(o Operation) bool { return o.Op > MaxOp })
	if len(list) != len(rows) {
		t.Fatalf("%d requests, %d operations", len(list), len(rows))
	}
	for i, r := range list {
		read, write := r.options()
		if r.op() != rows[i].Op || (write != nil) != rows[i].Write || (read == nil) != rows[i].Write || len(r.About().Names) < strings.Count(rows[i].Path, "{") {
			t.Errorf("%T does not fit %+v", r, rows[i])
		}
	}
}

// FuzzRequest decodes arbitrary bytes as each request. What decodes encodes to
// something that decodes to the same.
func FuzzRequest(f *testing.F) {
	for _, g := range goldens {
		data, err := hex.DecodeString(g.hex)
		if err != nil {
			f.Fatal(err)
		}
		f.Add(data)
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		for _, r := range requests() {
			if DecodeRequest(data, r) != nil {
				continue
			}
			first, err := EncodeRequest(r)
			if err != nil {
				t.Fatalf("%T does not encode: %v", r, err)
			}
			again := reflect.New(reflect.TypeOf(r).Elem()).Interface().(request)
			if err := DecodeRequest(first, again); err != nil {
				t.Fatalf("%T does not decode what it encoded: %v", r, err)
			}
			second, err := EncodeRequest(again)
			if err != nil || !bytes.Equal(first, second) {
				t.Fatalf("%T: %x became %x, %v", r, first, second, err)
			}
		}
	})
}

// FuzzAnswer reads arbitrary bytes as answers of both kinds; it must not panic.
func FuzzAnswer(f *testing.F) {
	for _, g := range goldens {
		data, err := hex.DecodeString(g.hex)
		if err != nil {
			f.Fatal(err)
		}
		f.Add(uint8(0), data)
	}
	f.Fuzz(func(_ *testing.T, status uint8, data []byte) {
		_ = cborLenient.Unmarshal(data, new(typedResponse[Page[Session]]))
		_ = cborLenient.Unmarshal(data, new(typedResponse[Status]))
		_ = streamError(fault.Kind(status), data, new(Info))
	})
}
