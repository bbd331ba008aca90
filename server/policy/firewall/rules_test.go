package firewall

import (
	"fmt"
	"math/rand/v2"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/fsm/record"
)

var ports = Ports{MCP: 7440, Admin: 7441, Peer: 7442}

// Addresses and ports are few, so that rules and packets meet.
var (
	sources      = []string{"10.0.0.2", "10.0.0.3", "10.0.1.2", "10.128.0.2", "fd00::2", "fd00::3", "fd00:1::2"}
	destinations = []string{"10.0.0.1", "10.0.0.129", "fd00::1", "fd00::81"}
	sourceRules  = []string{"", "", "0.0.0.0/0", "::/0", "10.0.0.0/8", "10.0.0.0/24", "10.0.0.2", "10.128.0.0/9", "fd00::/8", "fd00::/64", "fd00::3", "192.0.2.0/24"}
	targetRules  = []string{"", "", "", "", "10.0.0.1", "10.0.0.128/25", "fd00::1", "::/0", "0.0.0.0/0"}
	portRules    = []string{"", "mcp", "admin", "7440", "7441-7443", "8000-8100", "1-65535", "53"}
	portsCalled  = []uint16{7440, 7441, 7442, 7443, 8000, 8050, 53}
)

func pick[T any](r *rand.Rand, of []T) T { return of[r.IntN(len(of))] }

// randomList is a valid list of up to n rules.
func randomList(r *rand.Rand, n int) *record.Firewall {
	for {
		f := &record.Firewall{Deny: r.IntN(2) == 0}
		for range r.IntN(n) + 1 {
			rule := record.FirewallRule{
				Protocol: pick(r, []string{"tcp", "tcp", "udp", "icmp"}), Source: pick(r, sourceRules), Destination: pick(r, targetRules),
				Port: pick(r, portRules), Deny: r.IntN(2) == 0, Comment: pick(r, []string{"", "office", "a-b_c d.e", "drop"}),
			}
			if (&record.Firewall{Rules: []record.FirewallRule{rule}}).Validate() == nil {
				f.Rules = append(f.Rules, rule)
			}
		}
		if f.Validate() == nil {
			return f
		}
	}
}

func randomPacket(r *rand.Rand) Packet {
	p := Packet{Protocol: pick(r, []string{"tcp", "tcp", "udp", "icmp"}), From: netip.MustParseAddr(pick(r, sources))}
	for p.To = netip.MustParseAddr(pick(r, destinations)); p.To.Is4() != p.From.Is4(); {
		p.To = netip.MustParseAddr(pick(r, destinations))
	}
	if p.Protocol != "icmp" {
		p.Port = pick(r, portsCalled)
	}
	return p
}

// denies is what the rules say, word by word and in their order.
func denies(f *record.Firewall, p Packet) bool {
	if p.Protocol == "tcp" && p.Port == 7442 {
		return false
	}
	within := func(text string, a netip.Addr) bool {
		if text == "" || text == a.String() {
			return true
		}
		prefix, err := netip.ParsePrefix(text)
		return err == nil && prefix.Contains(a)
	}
	for _, r := range f.Rules {
		port := false
		switch from, to, ranged := strings.Cut(r.Port, "-"); {
		case p.Protocol == "icmp":
			port = true
		case r.Port == "mcp":
			port = p.Port == 7440
		case r.Port == "admin":
			port = p.Port == 7441
		case r.Port == "" && p.Protocol == "tcp":
			port = p.Port == 7440 || p.Port == 7441
		case r.Port == "":
			port = true
		case ranged:
			first, _ := strconv.Atoi(from)
			last, _ := strconv.Atoi(to)
			port = first <= int(p.Port) && int(p.Port) <= last
		default:
			port = r.Port == strconv.Itoa(int(p.Port))
		}
		if port && r.Protocol == p.Protocol && within(r.Source, p.From) && within(r.Destination, p.To) {
			return r.Deny
		}
	}
	return f.Deny && p.Protocol == "tcp" && (p.Port == 7440 || p.Port == 7441)
}

// FIREWALL_PAIRS=1000000 go test -run Matcher ./server/policy/firewall compares that many.
func TestMatcherDecidesAsTheRulesRead(t *testing.T) {
	pairs := 20_000
	if text := os.Getenv("FIREWALL_PAIRS"); text != "" {
		var err error
		if pairs, err = strconv.Atoi(text); err != nil {
			t.Fatal(err)
		}
	}
	r := rand.New(rand.NewPCG(19, 7))
	denied := 0
	for n := 0; n < pairs; {
		f := randomList(r, 20)
		rules, err := Compile(f, ports)
		if err != nil {
			t.Fatal(err)
		}
		for range 20 {
			p := randomPacket(r)
			want := denies(f, p)
			if got := rules.Judge(p); got.Deny != want {
				t.Fatalf("%+v: denied %t by rule %d, want %t; the list is %+v", p, got.Deny, got.Rule, want, f)
			}
			if want {
				denied++
			}
			n++
		}
	}
	if denied < pairs/10 || denied > pairs*9/10 {
		t.Errorf("%d of %d were denied: that compares little", denied, pairs)
	}
}

func TestWhatAMachineSaysToItselfIsNotConcerned(t *testing.T) {
	rules, err := Compile(&record.Firewall{Deny: true, Rules: []record.FirewallRule{
		{Protocol: "tcp", Port: "1-65535", Deny: true}, {Protocol: "tcp", Source: "192.0.2.1"},
	}}, ports)
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		from, to string
		port     uint16
		deny     bool
	}{
		{"127.0.0.1", "127.0.0.1", 7440, false},
		{"::1", "::1", 7441, false},
		{"10.0.0.1", "10.0.0.1", 7441, false},
		{"10.0.0.2", "10.0.0.1", 7442, false}, // other nodes
		{"10.0.0.2", "10.0.0.1", 7441, true},
	} {
		p := Packet{Protocol: "tcp", From: netip.MustParseAddr(c.from), To: netip.MustParseAddr(c.to), Port: c.port}
		if v := rules.Judge(p); v.Deny != c.deny {
			t.Errorf("%+v: denied %t by rule %d", p, v.Deny, v.Rule)
		}
	}
}

func TestReasonsNameWhatDecidesAndWhatWasPassedOver(t *testing.T) {
	rules, err := Compile(&record.Firewall{Deny: true, Rules: []record.FirewallRule{
		{Protocol: "tcp", Source: "10.0.0.0/8", Destination: "10.9.9.9", Deny: true},
		{Protocol: "tcp", Source: "10.0.0.0/8", Comment: "office"},
	}}, ports)
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		from string
		port uint16
		want string
	}{
		{"10.1.2.3", 7440, "rule 2 (office) is the first match; for some node addresses, rule 1 would match: specify the destination address"},
		{"192.0.2.1", 7440, "no rule matches, so the default applies"},
		{"192.0.2.1", 22, "no rule matches, and the default covers only the mcp and admin ports"},
		{"127.0.0.1", 7440, "traffic from this machine to itself is exempt"},
		{"192.0.2.1", 7442, "the peer port is exempt"},
	} {
		p := Packet{Protocol: "tcp", From: netip.MustParseAddr(c.from), Port: c.port}
		if got := rules.Reason(p, rules.Judge(p)); got != c.want {
			t.Errorf("%s to %d: %s", c.from, c.port, got)
		}
	}
}

// FuzzList looks for a list that is accepted and whose text for nftables has anything but what the
// grammar of this package can write.
func FuzzList(f *testing.F) {
	f.Add("tcp", "10.0.0.0/8", "", "mcp", "office", false)
	f.Add("icmp", "::/0", "fd00::1", "", "x", true)
	f.Add("udp", "0.0.0.0/0", "", "8000-8100", "\"; flush ruleset; #", true)
	f.Add("tcp", "", "", "", "Büro (2), [$x] \\", false)
	allowed := "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789 .:/,-_{}()\"\t"
	f.Fuzz(func(t *testing.T, protocol, source, destination, port, comment string, deny bool) {
		list := &record.Firewall{Rules: []record.FirewallRule{{Protocol: protocol, Source: source, Destination: destination, Port: port, Comment: comment, Deny: deny}}}
		rules, err := Compile(list, ports)
		if err != nil {
			return
		}
		var added []string
		empty, _ := Compile(&record.Firewall{}, ports)
		before := strings.Split(string(empty.nftables()), "\n")
		for line := range strings.SplitSeq(string(rules.nftables()), "\n") {
			if !slices.Contains(before, line) {
				added = append(added, line)
			}
		}
		if len(added) != 1 || strings.Trim(added[0], allowed) != "" || strings.Count(added[0], `"`) != 2 || !strings.HasSuffix(added[0], unsafeInComment.ReplaceAllString(comment, "_")+`"`) {
			t.Errorf("%+v becomes %q", list.Rules[0], added)
		}
		for _, from := range append(sources, "127.0.0.1") {
			rules.Judge(Packet{Protocol: protocol, From: netip.MustParseAddr(from), To: netip.MustParseAddr("10.0.0.1"), Port: 7440})
		}
	})
}

// BenchmarkJudge looks at a whole list: the last rule decides.
func BenchmarkJudge(b *testing.B) {
	f := &record.Firewall{}
	for i := range record.MaxFirewallRules {
		f.Rules = append(f.Rules, record.FirewallRule{Protocol: "tcp", Source: fmt.Sprintf("172.16.%d.%d", i/256, i%256), Deny: true})
	}
	rules, err := Compile(f, ports)
	if err != nil {
		b.Fatal(err)
	}
	p := Packet{Protocol: "tcp", From: netip.MustParseAddr("10.0.0.2"), To: netip.MustParseAddr("10.0.0.1"), Port: 7440}
	for b.Loop() {
		if rules.Judge(p).Deny {
			b.Fatal("denied")
		}
	}
}
