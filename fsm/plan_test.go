package fsm

import (
	"bytes"
	"encoding/json"
	"fmt"
	"iter"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"
	"pgregory.net/rapid"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/test/kit/samplekind"
)

func init() { record.Kinds = append(record.Kinds, samplekind.NoticeKind) }

func notice(name, text string) record.Object {
	spec, _ := record.Encode(&samplekind.Notice{Text: text})
	return record.Object{Kind: samplekind.NoticeKind.ID, Name: name, Spec: spec}
}

// encodePlan returns the encoding of p with the given commands as its steps.
func encodePlan(p Plan, steps ...Command) []byte {
	for _, c := range steps {
		body, _ := record.Encode(c)
		p.Steps = append(p.Steps, Step{Kind: uint16(c.kind()), Body: body})
	}
	data, _ := record.Encode(&p)
	return data
}

// encodeArguments sets the encoded fields of c from a JSON value at the start of text, if there is
// one: the text of a Notice for PutObject, or a Plan with Commands in place of Steps for ApplyChanges.
func (s *script) encodeArguments(d *datadriven.TestData, c Command, text string) (rest string) {
	var given struct {
		Notice string
		Plan   *struct {
			Plan
			Commands []map[string]json.RawMessage
		}
	}
	dec := json.NewDecoder(strings.NewReader(text))
	if !strings.HasPrefix(strings.TrimSpace(text), "{") || dec.Decode(&given) != nil {
		return text
	}
	switch c := c.(type) {
	case *PutObject:
		c.Object.Spec = notice("", given.Notice).Spec
	case *ApplyChanges:
		var steps []Command
		for _, one := range given.Plan.Commands {
			for name, body := range one {
				steps = append(steps, commandNamed(name))
				s.decodeCommand(d, string(body), steps[len(steps)-1])
			}
		}
		c.Tail = encodePlan(given.Plan.Plan, steps...)
	}
	return text[dec.InputOffset():]
}

// A new command that administrators use must get a kind, so that files can declare it.
func TestEveryConfigurationCommandHasAKind(t *testing.T) {
	notConfiguration := map[string]string{
		"InitCluster SetClusterVersion PutMember RemoveMember PutKeyRing": "belongs to one cluster",
		"PutLabel RemoveLabels EraseAudit AcknowledgeLoss":                "refers to the history of one cluster",
		"RevokeNode":                          "refers to the certificates of one cluster",
		"ReviewItems":                         "approves what an upstream has listed",
		"PutConnection RemoveConnections":     "is a user's account",
		"PutSignIn EndSignIns":                "is a user's sign-in",
		"SignOutUser ReleaseAddress":          "is a user's record",
		"DropTaints DecideApproval MoveFiles": "is runtime state",
		"EndTransfer DiscardCopy":             "is runtime state",

		"PutDirectoryUser DeactivateDirectoryUser ClearDeactivation":                        "belongs to an identity provider",
		"PutDirectoryGroup RemoveDirectoryGroup AddDirectoryMembers RemoveDirectoryMembers": "belongs to an identity provider",

		"ApplyChanges": "holds the other commands",
	}
	var exempt []string
	for names := range notConfiguration {
		exempt = append(exempt, strings.Fields(names)...)
	}
	for _, row := range kinds {
		if row.make == nil || row.action == "" {
			continue
		}
		if _, hasKind := ObjectsOf(row.make()); hasKind == slices.Contains(exempt, row.name) {
			t.Errorf("%s must be either in ObjectsOf or in this test's list of exemptions", row.name)
		}
	}
}

func TestNewKindsWaitForTheCluster(t *testing.T) {
	defer func(since uint32) { samplekind.NoticeKind.Since = since }(samplekind.NoticeKind.Since)
	samplekind.NoticeKind.Since = 4
	for _, c := range []Command{
		&PutObject{Object: notice("a", "text")},
		&RemoveObject{Kind: samplekind.NoticeKind.ID, Name: "a"},
		&ChangeAccess{PutRoles: []record.Role{{Resources: []string{"*", "!notice/a"}}}},
		&PutToken{Token: record.Token{Roles: []record.HeldRole{{On: []string{"notice/*"}}}}},
	} {
		if version, what := Needs(&Proposal{Command: c}); version != 4 || what != "the kind notice" {
			t.Errorf("%s needs version %d for %s", CommandName(c), version, what)
		}
	}
	view, err := newTest(t).View()
	if err != nil {
		t.Fatal(err)
	}
	defer view.Close()
	draft := NewDraft(view, testActor, 0)
	if _, err := draft.Apply(&PutObject{Object: notice("a", "text")}, ""); err != nil {
		t.Fatal(err)
	}
	_, needed := draft.Steps()
	if version, _ := Needs(&Proposal{Command: &ApplyChanges{Version: needed}}); version != 4 {
		t.Errorf("a plan with the kind needs version %d", version)
	}
}

func drawStep(rt *rapid.T) Command {
	name := rapid.SampledFrom([]string{"a", "b", "c", "d"}).Draw(rt, "name")
	return rapid.SampledFrom([]Command{
		&PutLimit{Limit: record.Limit{Name: name, Window: 1000, Algorithm: record.FixedWindow}}, &RemoveLimit{Name: name},
		&PutVirtual{Virtual: record.Virtual{Name: name}}, &RemoveVirtual{Name: name},
		&PutUpstream{Upstream: record.Upstream{Alias: name, Transport: record.TransportHTTP, URL: "https://a.example"}}, &RemoveUpstream{Alias: name},
		&PutObject{Object: notice(name, "text")}, &RemoveObject{Kind: samplekind.NoticeKind.ID, Name: name},
	}).Draw(rt, "step")
}

// configurationOf lists the names of the objects that drawStep can write.
func configurationOf(t testing.TB, v *View) string {
	defer v.Close()
	return fmt.Sprint(
		namesIn(t, v.Limits(0, ""), "Name"), namesIn(t, v.Virtuals(0, ""), "Name"),
		namesIn(t, v.Upstreams(0, "a"), "Alias"), namesIn(t, v.Objects(0, samplekind.NoticeKind, ""), "Name"))
}

func namesIn[R any](t testing.TB, all iter.Seq2[R, error], field string) (names []string) {
	for r, err := range all {
		if err != nil {
			t.Fatal(err)
		}
		names = append(names, reflect.ValueOf(r).FieldByName(field).String())
	}
	return names
}

// A plan either leaves the state that its draft showed, or changes no key, no counter, no audit event
// and not the digest.
func TestAPlanIsAppliedAsDraftedOrNotAtAll(t *testing.T) {
	m := changingMachine(t)
	apply := func(c Command) Outcome { return applyAll(t, m, propose(c))[0] }
	view := func() *View {
		v, err := m.View()
		if err != nil {
			t.Fatal(err)
		}
		return v
	}
	rapid.Check(t, func(rt *rapid.T) {
		base := view()
		defer base.Close()
		draft := NewDraft(base, testActor, 0)
		for range rapid.IntRange(1, 8).Draw(rt, "steps") {
			step, keep := drawStep(rt), rapid.Bool().Draw(rt, "keep")
			if err := draft.Try(func() (bool, error) { _, err := draft.Apply(step, ""); return keep, err }); err != nil {
				rt.Fatal(err)
			}
		}
		plan := Plan{Own: []record.Ownership{{Object: record.ObjectID{Kind: record.KindLimit, Name: "a"}}}}
		plan.Steps, _ = draft.Steps()
		last, _ := base.Applied(0)
		before, digest, switches := dump(t, m), m.Meta().Digest, m.Switches()

		if o := apply(&ApplyChanges{Owner: "team", IfRevision: last.Revision, Tail: encodePlan(plan, &RemoveLimit{Name: "missing"})}); o.Kind == 0 {
			rt.Fatal("a plan whose last step fails was accepted")
		}
		same := func(x, y pair) bool { return bytes.Equal(x.key, y.key) && bytes.Equal(x.value, y.value) }
		if !slices.EqualFunc(before, dump(t, m), same) || m.Meta().Digest != digest || m.Switches() != switches {
			rt.Fatal("a rejected plan changed the state")
		}

		if o := apply(&ApplyChanges{Owner: "team", IfRevision: last.Revision, Tail: encodePlan(plan)}); o.Kind != 0 {
			rt.Fatal(o.Err())
		}
		if got, want := configurationOf(t, view()), configurationOf(t, draft.View()); got != want {
			rt.Fatalf("the state has %s, the draft showed %s", got, want)
		}
		if len(plan.Steps) > 0 && m.Switches() == switches {
			rt.Fatal("the plan was not counted as a switch")
		}
	})
	checkCounters(t, m)
}

func TestAStagedPlanLeavesNoPages(t *testing.T) {
	m := changingMachine(t)
	data := encodePlan(Plan{}, &PutObject{Object: notice("a", "text")})
	for i, o := range applyAll(t, m,
		propose(&StageChanges{ID: testID(1), Data: data[:5]}),
		propose(&StageChanges{ID: testID(1), Number: 1, Data: data[5:9]}),
		propose(&ApplyChanges{Owner: "team", Staged: testID(1), Pages: 2, Tail: data[9:]}),
		propose(&RemoveObject{Kind: samplekind.NoticeKind.ID, Name: "a"}),
	) {
		if o.Kind != 0 {
			t.Fatalf("command %d: %v", i, o.Err())
		}
	}
	for _, p := range dump(t, m) {
		if id := tableID(p.key[0]); id == tablePlanPage || id == tableStagedPlans {
			t.Errorf("key %x remains", p.key)
		}
	}
}

func FuzzPlan(f *testing.F) {
	f.Add(encodePlan(Plan{Release: []record.ObjectID{{Kind: record.KindLimit, Name: "a"}}}, &PutObject{Object: notice("a", "text")}))
	f.Add(encodePlan(Plan{}, &ApplyChanges{Owner: "nested"}))
	m := newTest(f)
	f.Fuzz(func(t *testing.T, data []byte) {
		if len(data) > PlanPageBytes {
			return
		}
		view, err := m.View()
		if err != nil {
			t.Fatal(err)
		}
		last, _ := view.Applied(0)
		view.Close()
		digest := m.Meta().Digest
		if o := applyAll(t, m, propose(&ApplyChanges{Owner: "team", IfRevision: last.Revision, Tail: data}))[0]; o.Kind != 0 && m.Meta().Digest != digest {
			t.Fatalf("a plan that was rejected with %q changed the state", o.Message)
		}
	})
}
