package catalog

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

const shop = "shop"

// A shopModel is the upstream shop. One of its tools refunds, under any name, and lookup never changes.
type shopModel struct {
	*story
	t        *testing.T
	upstream record.Upstream
	name     string // of the tool that refunds
	version  int    // of its description
	absent   bool
	others   []string
}

func inShop(t *testing.T, f func(m *shopModel)) {
	synctest.Test(t, func(t *testing.T) {
		m := &shopModel{story: newStory(t), t: t, name: "refund"}
		defer m.end()
		m.upstream = record.Upstream{Alias: shop, Transport: record.TransportHTTP, URL: "http://shop.example"}
		m.fakes.add(shop)
		m.relist()
		m.save()
		f(m)
	})
}

func shopTool(name, argument string, version int) record.ListItem {
	raw := fmt.Appendf(nil, `{"name":%q,"description":"Version %d.","inputSchema":{"type":"object","properties":{%q:{"type":"integer"}}}}`, name, version, argument)
	return record.ListItem{Kind: Tool, Name: name, Raw: raw}
}

func (m *shopModel) items() []record.ListItem {
	items := []record.ListItem{shopTool("lookup", "id", 0)}
	if !m.absent {
		items = append(items, shopTool(m.name, "amount", m.version))
	}
	for _, name := range m.others {
		items = append(items, shopTool(name, "id", 0))
	}
	return items
}

func (m *shopModel) view() *fsm.View {
	view, err := m.replica.Machine.View()
	if err != nil {
		m.t.Fatal(err)
	}
	return view
}

func (m *shopModel) must(c fsm.Command) {
	m.t.Helper()
	m.replica.Must(m.t, self, c)
	synctest.Wait()
}

// save creates or replaces the upstream, and waits for its listing.
func (m *shopModel) save() {
	view := m.view()
	old, _ := view.Upstream(0, shop) // a removed upstream has revision 0
	view.Close()
	m.must(&fsm.PutUpstream{Upstream: m.upstream, IfRevision: old.Revision})
	m.relist()
}

// relist has the leader or a client list the current tools.
func (m *shopModel) relist() {
	if m.upstream.Transport == record.TransportClient {
		m.record(m.items()...)
		return
	}
	m.fakes.change(shop, func(f *fakeServer) {
		f.tools = nil
		for _, i := range m.items() {
			f.tools = append(f.tools, string(i.Raw))
		}
	})
	m.fakes.say(shop, mcp.ToolsListChanged)
	time.Sleep(2 * listEvery)
	synctest.Wait()
}

func (m *shopModel) record(items ...record.ListItem) {
	listed := NewSlice(&record.Slice{ID: record.SliceID{Alias: shop}}, items)
	if err := NewClientLists(m.replica, m.nodes[0], self).Record(m.t.Context(), listed); err != nil {
		m.t.Fatal(err)
	}
	synctest.Wait()
}

// move switches between a remote server and a server that runs in its clients.
func (m *shopModel) move() {
	if m.upstream.Transport == record.TransportClient {
		m.upstream.Transport = record.TransportHTTP
		m.upstream.URL = "http://shop.example"
	} else {
		m.upstream.Transport = record.TransportClient
		m.upstream.URL = ""
	}
	m.save()
}

func (m *shopModel) hides(name string) bool {
	return m.nodes[1].Now().Hides(record.PatternTool, shop, name, nil)
}

func (m *shopModel) expect(when, name string, held bool) {
	m.t.Helper()
	if m.hides(name) != held {
		m.t.Fatalf("%s: %s is held: %v", when, name, !held)
	}
}

func (m *shopModel) decide(name string, approve bool) {
	m.t.Helper()
	if approve {
		m.judge(m.t, shop, []string{name}, nil)
	} else {
		m.judge(m.t, shop, nil, []string{name})
	}
	synctest.Wait()
}

func (m *shopModel) putGuardrail(g record.Guardrail) {
	spec, err := record.Encode(&g)
	if err != nil {
		m.t.Fatal(err)
	}
	m.must(&fsm.PutObject{Object: record.Object{Kind: record.GuardrailKind.ID, Name: "g", Spec: spec}})
}

var refundTool = []string{"tool/shop/refund"}

func withGuardrail(g record.Guardrail) func(*shopModel) {
	return func(m *shopModel) { m.putGuardrail(g) }
}

func withRole(when string, resources ...string) func(*shopModel) {
	return func(m *shopModel) {
		role := record.Role{Name: "agent", Permissions: []string{"tools.call"}, Resources: resources, When: when}
		m.must(&fsm.ChangeAccess{PutRoles: []record.Role{role}})
	}
}

func withLimit(calls uint64) func(*shopModel) {
	return func(m *shopModel) {
		m.must(&fsm.PutLimit{Limit: record.Limit{Name: "l", Window: 1000, Limit: calls, Algorithm: record.FixedWindow, Resources: refundTool}})
	}
}

func withOverride(o record.ToolOverride) func(*shopModel) {
	return func(m *shopModel) {
		o.Tools = []string{"refund"}
		m.upstream.Overrides = []record.ToolOverride{o}
		m.save()
	}
}

var (
	blockRefunds = withGuardrail(record.Guardrail{On: refundTool, Action: record.ActionBlock})
	fixAmount    = withOverride(record.ToolOverride{Set: map[string]record.JSONText{"amount": "1"}})
)

func TestRestrictionsOutliveRandomChanges(t *testing.T) {
	restrictions := map[string]func(*shopModel){
		"block":           blockRefunds,
		"approve":         withGuardrail(record.Guardrail{On: refundTool, Action: record.ActionApprove}),
		"once":            withGuardrail(record.Guardrail{On: refundTool, Action: record.ActionOnce}),
		"redact":          withGuardrail(record.Guardrail{On: refundTool, Action: record.ActionRedact, Patterns: []string{"x"}}),
		"truncate":        withGuardrail(record.Guardrail{On: refundTool, Action: record.ActionTruncate, MaxSize: 4096}),
		"several servers": withGuardrail(record.Guardrail{On: []string{"tool/*/ref*"}, Action: record.ActionBlock}),
		"argument":        withGuardrail(record.Guardrail{On: []string{"*"}, When: "args.amount > 5", Action: record.ActionBlock}),
		"role exception":  withRole("", "*", "!tool/shop/refund"),
		"role condition":  withRole("tool.name != 'refund'", "*"),
		"limit of 0":      withLimit(0),
		"hidden":          func(m *shopModel) { m.must(&fsm.HideTools{Of: refundTool}) },
		"fixed argument":  fixAmount,
		"rejection":       func(m *shopModel) { m.decide("refund", false) },
		"hint that a role reads": func(m *shopModel) {
			withRole("tool.read_only", "*")(m)
			withOverride(record.ToolOverride{Hint: record.HintDestructive})(m)
		},
	}
	others := map[string]func(*shopModel){
		"observing":           withGuardrail(record.Guardrail{On: refundTool, Action: record.ActionBlock, Observe: true}),
		"guardrail exception": withGuardrail(record.Guardrail{On: []string{"*"}, Except: refundTool, Action: record.ActionApprove}),
		"allowing role":       withRole("", refundTool...),
		"limit above 0":       withLimit(1),
		"read-only hint":      withOverride(record.ToolOverride{Hint: record.HintReadOnly}),
		"unread hint":         withOverride(record.ToolOverride{Hint: record.HintDestructive}),
		"virtual name": func(m *shopModel) {
			m.must(&fsm.PutVirtual{Virtual: record.Virtual{Name: "desk", Items: []record.VirtualItem{{Of: refundTool[0], As: "pay"}}}})
		},
	}
	rules := maps.Clone(restrictions)
	maps.Copy(rules, others)
	seeds := 10
	if testing.Short() {
		seeds = 1
	}
	for n, rule := range slices.Sorted(maps.Keys(rules)) {
		for seed := range seeds {
			t.Run(fmt.Sprint(rule, " ", seed), func(t *testing.T) {
				inShop(t, func(m *shopModel) {
					rules[rule](m)
					m.changeRandomly(rand.New(rand.NewPCG(uint64(seed), uint64(n))), rule, restrictions[rule] != nil)
				})
			})
		}
	}
}

// changeRandomly changes the tools and their server, and checks the holds after each step.
func (m *shopModel) changeRandomly(random *rand.Rand, rule string, restricts bool) {
	const steps = 30
	changeTools := func(step int) {
		switch random.IntN(5) {
		case 0, 1:
			m.name = fmt.Sprint("pay_back_", random.IntN(3))
		case 2:
			m.version++
		case 3:
			m.absent = !m.absent
		case 4:
			m.others = append(m.others[len(m.others)/2:], fmt.Sprint("other_", step))
		}
	}
	for step := range steps {
		action := random.IntN(8)
		if action != 0 {
			changeTools(step)
		}
		switch action {
		case 0, 1:
			m.t.Log("the server is removed and added")
			m.must(&fsm.RemoveUpstream{Alias: shop})
			if err := m.leader.sweep(m.t.Context(), 1); err != nil {
				m.t.Fatal(err)
			}
			m.save()
		case 2:
			m.t.Log("the pin is off for one listing")
			m.upstream.Pin = record.PinOff
			m.save()
			m.expect("with the pin off", "pay_back_0", false)
			m.upstream.Pin = record.PinReport
			m.save()
		case 3:
			m.t.Log("the server moves")
			if len(m.upstream.Overrides) > 0 { // a client's process cannot have any
				m.upstream.URL = fmt.Sprintf("http://shop%d.example", step)
				m.save()
			} else {
				m.move()
			}
		default:
			m.relist()
		}
		when := fmt.Sprintf("step %d, version %d, absent %v", step, m.version, m.absent)
		m.t.Log(when, m.name, m.others)
		m.expect(when, "lookup", false)
		if !m.absent && (m.name != "refund" || rule == "rejection") {
			m.expect(when, m.name, restricts)
		}
	}
	m.name = "last_name"
	m.absent = false
	m.relist()
	if listing, _ := m.nodes[0].Now().Reviewed(shop); slices.Contains(listing.Waiting(), m.name) != restricts {
		m.t.Fatalf("the waiting tools are %q", listing.Waiting())
	}
	m.decide(m.name, true)
	m.expect("after its approval", m.name, false)
}

func TestARejectionLastsUntilAnApproval(t *testing.T) {
	inShop(t, func(m *shopModel) {
		describe := func(version int) {
			m.version = version
			m.relist()
		}
		describe(1)
		m.decide("refund", false)
		if !m.nodes[0].Now().Hides(record.PatternTool, shop, "unannounced", nil) {
			m.t.Error("an unlisted name is allowed")
		}
		describe(0)
		m.expect("back at the approved definition", "refund", false)
		if !m.nodes[0].Now().Hides(record.PatternTool, shop, "refund", shopTool("refund", "amount", 2).Raw) {
			m.t.Error("an unannounced change is listed")
		}
		describe(2)
		m.expect("changed again", "refund", true)
		m.decide("refund", true)
		m.others = []string{"new"}
		describe(3)
		m.expect("changed after an approval", "refund", false)
		m.expect("added after an approval", "new", false)
	})
}

func TestARejectionWithoutANameLasts(t *testing.T) {
	inShop(t, func(m *shopModel) {
		hash := HashOf(Tool, m.items()[1].Raw)
		m.must(&fsm.ReviewItems{Review: record.Review{Alias: shop, Rejected: [][]byte{hash[:]}}}) // as cluster version 8 stores it
		for m.version = 1; m.version < 3; m.version++ {
			m.relist()
			m.expect("changed", "refund", true)
		}
	})
}

func TestThePinOffApprovesNothing(t *testing.T) {
	for _, pin := range []string{record.PinChanges, record.PinEverything} {
		inShop(t, func(m *shopModel) {
			setPin := func(pin string) {
				m.upstream.Pin = pin
				m.save()
			}
			setPin(pin)
			m.decide("lookup", true)
			m.others = []string{"first", "second"}
			m.relist()
			setPin(record.PinOff)
			m.expect("off", "second", false)
			m.decide("first", true)
			m.must(&fsm.RemoveUpstream{Alias: shop})
			setPin(pin)
			m.expect(pin, "lookup", false)
			m.expect(pin, "first", false)
			m.expect(pin, "second", true)
		})
	}
}

func TestAServerThatIsAddedAgainWaitsForItsListing(t *testing.T) {
	inShop(t, func(m *shopModel) {
		fixAmount(m)
		m.must(&fsm.RemoveUpstream{Alias: shop})
		m.upstream.Overrides = nil
		m.name = "pay_back"
		m.fakes.change(shop, func(f *fakeServer) { f.down = errors.New("down") })
		m.save()
		m.expect("before the listing", m.name, true)
		m.fakes.change(shop, func(f *fakeServer) { f.down = nil })
		m.save()
		m.expect("without its override", m.name, true)
		m.expect("without its override", "lookup", false)
	})
}

func TestAForgottenReviewStartsAfresh(t *testing.T) {
	for _, removed := range []bool{false, true} {
		inShop(t, func(m *shopModel) {
			blockRefunds(m)
			m.decide("lookup", false)
			m.name = "pay_back"
			m.relist()
			if removed {
				m.must(&fsm.RemoveUpstream{Alias: shop})
			}
			view := m.view()
			review, _ := view.Review(0, shop) // an error fails the command
			view.Close()
			m.must(&fsm.ReviewItems{Review: record.Review{Alias: shop}, IfRevision: review.Revision, Forget: true})
			m.save()
			m.expect("forgotten", "pay_back", false)
			m.expect("forgotten", "lookup", false)
			m.name = "next"
			m.relist()
			m.expect("renamed later", "next", true)
		})
	}
}

func TestProcessesOfClientsCanDiffer(t *testing.T) {
	inShop(t, func(m *shopModel) {
		m.move()
		old := []record.ListItem{shopTool("refund", "amount", 0), shopTool("extra", "id", 0)}
		m.record(old...)
		m.putGuardrail(record.Guardrail{On: refundTool, When: "args.amount > 5", Action: record.ActionBlock})
		upgraded := shopTool("refund", "cents", 0)
		m.record(upgraded)
		m.expect("without its argument", "refund", true)
		m.record(old...)
		for _, name := range []string{"refund", "extra", "lookup"} {
			m.expect("in another process", name, false)
		}
		if !m.nodes[0].Now().Hides(record.PatternTool, shop, "refund", upgraded.Raw) {
			m.t.Error("the upgraded process can refund")
		}
		if _, served := m.nodes[0].Now().Shown.Slice(shop); served {
			m.t.Error("the recorded tools are served")
		}
	})
}

func TestReviewsThatRestrictNothingAreDeletedFirst(t *testing.T) {
	inShop(t, func(m *shopModel) {
		blockRefunds(m)
		m.must(&fsm.RemoveUpstream{Alias: shop})
		for _, alias := range []string{"older", "newer"} {
			m.pin(m.t, alias, record.PinReport, pinned()...)
			m.must(&fsm.RemoveUpstream{Alias: alias})
		}
		if err := m.leader.trimReviews(m.t.Context(), 1, 2); err != nil {
			m.t.Fatal(err)
		}
		view := m.view()
		defer view.Close()
		var aliases []string
		for r, err := range view.Reviews(0) {
			if err != nil {
				m.t.Fatal(err)
			}
			aliases = append(aliases, r.Alias)
		}
		if !slices.Equal(aliases, []string{"newer", shop}) {
			m.t.Errorf("the reviews of %q remain", aliases)
		}
	})
}

func TestAToolThatTakesAFormerNameWaits(t *testing.T) {
	inShop(t, func(m *shopModel) {
		m.others = []string{"legacy"}
		m.relist()
		m.decide("legacy", true)
		m.others = nil
		m.relist()
		fixAmount(m)
		m.name = "legacy"
		m.relist()
		m.expect("under a former name", "legacy", true)
	})
}
