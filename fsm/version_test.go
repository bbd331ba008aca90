package fsm

import (
	"bytes"
	"cmp"
	"flag"
	"fmt"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/test/kit/samplekind"
)

// The file has every field that a proposal can carry, by the numbers of its encoding,
// with the cluster version that introduced it. A field that is forgotten in VersionGates would stop
// each node of the release before. `go test ./fsm -rewrite` adds what is new.
func TestNewFieldsWaitForTheCluster(t *testing.T) {
	const file = "testdata/fields.txt"
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	before := slices.Collect(strings.Lines(string(text)))
	var now []string
	note := func(p *Proposal) func(key, name string) {
		return func(key, name string) {
			version, _ := Needs(p)
			line := fmt.Sprintf("%s %d\n", key, version)
			for since := range uint32(MinVersion + 1) { // a released field has lost its gate
				if old := fmt.Sprintf("%s %d\n", key, since); version <= MinVersion && slices.Contains(before, old) {
					line = old
				}
			}
			if now = append(now, line); version <= MinVersion && !slices.Contains(before, line) {
				t.Errorf("%s is new, and members of cluster version %d cannot read it: add it to VersionGates in fsm/version.go, since %d", name, MinVersion, MinVersion+1)
			}
		}
	}
	p := &Proposal{Command: new(DropPages)}
	eachField(reflect.ValueOf(p).Elem(), "Proposal", "Proposal", note(p))
	for _, row := range kinds {
		if row.make != nil {
			c := row.make()
			eachField(reflect.ValueOf(c).Elem(), row.name, row.name, note(&Proposal{Command: c}))
		}
	}
	for _, k := range record.Kinds { // an object holds its spec in encoded form
		if k == samplekind.NoticeKind {
			continue
		}
		spec := k.New()
		eachField(reflect.ValueOf(spec).Elem(), k.Name, k.Name, func(key, name string) {
			encoded, err := record.Encode(spec)
			if err != nil {
				t.Fatal(err)
			}
			note(&Proposal{Command: &PutObject{Object: record.Object{Kind: k.ID, Spec: encoded}}})(key, name)
		})
	}
	for _, line := range before {
		if !slices.Contains(now, line) {
			t.Errorf("%q is gone or has changed, and stored logs have it", line)
		}
	}
	if !t.Failed() && flag.Lookup("rewrite").Value.String() == "true" {
		if err := os.WriteFile(file, []byte(strings.Join(now, "")), 0o644); err != nil {
			t.Fatal(err)
		}
	} else if len(now) > len(before) {
		t.Errorf("%s lacks what is new: go test ./fsm -rewrite", file)
	}
}

// Every release must store the same bytes for the same announcement.
func TestAnnouncementsHaveNoSkills(t *testing.T) {
	var s record.Slice
	if s.Announce([]record.ListKind{record.ListTools}, 1); len(s.Announced) != 4 || record.ValidListKinds([]record.ListKind{record.ListSkills}) == nil {
		t.Errorf("announcements have %d positions, or accept skills", len(s.Announced))
	}
}

// eachField calls set while one field of v is set and all others are zero, for each in turn.
func eachField(v reflect.Value, key, name string, set func(key, name string)) {
	defer v.SetZero()
	switch v.Kind() {
	case reflect.Struct:
		if v.NumField() == 0 { // a command without fields also needs a gate
			break
		}
		for i := range v.NumField() {
			if f := v.Type().Field(i); f.IsExported() {
				number, _, _ := strings.Cut(f.Tag.Get("cbor"), ",")
				eachField(v.Field(i), key+"."+cmp.Or(number, f.Name), name+"."+f.Name, set)
			}
		}
		return
	case reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		eachField(v.Elem(), key, name, set)
		return
	case reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		eachField(v.Index(0), key, name, set)
		return
	case reflect.Array:
		eachField(v.Index(0), key, name, set)
		return
	case reflect.Interface: // the command of a proposal
		return
	case reflect.Map:
		v.Set(reflect.MakeMap(v.Type()))
		v.SetMapIndex(reflect.Zero(v.Type().Key()), reflect.Zero(v.Type().Elem()))
	case reflect.String:
		v.SetString("x")
	case reflect.Bool:
		v.SetBool(true)
	case reflect.Int64:
		v.SetInt(1)
	default:
		v.SetUint(1)
	}
	set(key, name)
}

func TestNewestPartDecidesWhatAProposalNeeds(t *testing.T) {
	row := &kinds[kindPutLabel]
	defer func(since uint32, newers []VersionGate) { row.since, VersionGates = since, newers }(row.since, VersionGates)
	row.since = 3
	VersionGates = []VersionGate{
		{2, "a label with a dot", func(p *Proposal) bool { c, ok := p.Command.(*PutLabel); return ok && strings.Contains(c.Name, ".") }},
		{MaxVersion + 1, "a request id", func(p *Proposal) bool { return p.RequestID != "" }},
	}
	for _, k := range []struct {
		p       Proposal
		version uint32
		what    string
	}{
		{Proposal{Command: &RemoveLabels{}}, 1, "RemoveLabels"},
		{Proposal{Command: &PutLabel{Name: "a.b"}}, 3, "PutLabel"},
		{Proposal{Command: &PutLabel{Name: "a.b"}, RequestID: "r"}, MaxVersion + 1, "a request id"},
	} {
		if version, what := Needs(&k.p); version != k.version || what != k.what {
			t.Errorf("%T needs %d for %s, want %d for %s", k.p.Command, version, what, k.version, k.what)
		}
	}
	if got := newestVersion(); got != MaxVersion+1 {
		t.Errorf("the binary supports %d, want %d", got, MaxVersion+1)
	}
}

// Whoever goes back to the binary of before, after the cluster was raised, is told so at
// the start and not by a state that differs later.
func TestStateOfANewerClusterIsNotOpened(t *testing.T) {
	this := MaxVersion
	defer func() { MaxVersion = this }()
	MaxVersion = this + 1
	fs := vfs.NewMem()
	m := openTest(t, fs)
	actor := record.Principal{Issuer: "node", Subject: "a"}
	if _, err := m.Apply([]Entry{envelopeEntry(t, 1, 1,
		Proposal{Actor: actor, Command: &InitCluster{ID: testID(1), Name: "prod", Timeline: record.Timeline{Number: 1}}},
		Proposal{Actor: actor, Command: &SetClusterVersion{Version: this + 1}},
	)}); err != nil {
		t.Fatal(err)
	}
	stream := snapshotBytes(t, m)
	if err := m.Close(); err != nil {
		t.Fatal(err)
	}
	MaxVersion = this
	if _, err := Open("state", testOptions(t, fs)); fault.Of(err) != fault.Unsupported {
		t.Errorf("Open = %v", err)
	}
	if err := newTest(t).Restore(bytes.NewReader(stream), Installed{}); fault.Of(err) != fault.Unsupported {
		t.Errorf("Restore = %v", err)
	}
}
