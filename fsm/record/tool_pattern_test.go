package record

import (
	"math/rand/v2"
	"regexp"
	"strings"
	"testing"
)

// listedAs returns the names of a tool of crm that is listed under the given name.
func listedAs(own, listed string) ToolName {
	return NameLookup(func(string, string) string { return "crm__" + listed }).Tool("crm", own)
}

func TestPatternsMatchListedNames(t *testing.T) {
	long := strings.Repeat("x", 50) + "_delete"
	for _, c := range []struct {
		pattern, own, listed string
		match, cover         bool
	}{
		{"tool/crm/*_delete", "page_delete", "page_delete", true, true},
		{"tool/c*m/*a*_d*e", "page_delete", "page_delete", true, true},
		{"tool/crm/*_delete", "page_deleted", "page_deleted", false, false},
		{"tool/crm/ab*ba", "aba", "aba", false, false},
		{"tool/crm-*/*", "page", "page", false, false},
		{"tool/crm__admin_*", "admin.delete", "admin_delete", true, true},
		{"tool/crm/admin_*", "admin.delete", "admin_delete", false, true}, // as stored by older releases
		{"tool/crm/admin.*", "admin_reset", "admin_reset", false, false},
		{"tool/crm__admin_delete_*", "admin.delete", "admin_delete", false, false},
		{"tool/crm__admin_delete_*", "admin.delete", "admin_delete_0123abcd", true, true},
		{"tool/crm__*_delete", "admin.delete", "admin_delete_0123abcd", false, true},
		{"tool/crm__admin_delete", "admin.delete", "admin_delete_0123abcd", false, true},
		{"tool/crm/admin_delete", "admin.delete", "admin_delete_0123abcd", false, true},
		{"tool/crm__*_delete", long, long[:36] + "_0123abcd", true, true},
		{"tool/crm__*_0123abcd", long, long[:36] + "_0123abcd", true, true},
		{"tool/crm__caf_", "café", "caf_", true, true},
	} {
		p, tool := mustPattern(t, c.pattern), listedAs(c.own, c.listed)
		if match, cover := p.MatchTool(tool), p.CoversTool(tool); match != c.match || cover != c.cover {
			t.Errorf("%s, %s listed as %s: matches %t, covers %t", c.pattern, c.own, c.listed, match, cover)
		}
	}
}

func TestMatchingAnUnchangedNameDoesNotAllocate(t *testing.T) {
	p := mustPattern(t, "tool/c*__*_del*e")
	lookup := NameLookup(func(string, string) string { panic("looked up") })
	if n := testing.AllocsPerRun(100, func() { p.CoversTool(lookup.Tool("crm", "page_get")) }); n != 0 {
		t.Errorf("%v allocations", n)
	}
}

// TestWithinAndMeetsAgreeWithBruteForce compares random patterns over every short name, each listed
// with and without a hash, and over names that are truncated.
func TestWithinAndMeetsAgreeWithBruteForce(t *testing.T) {
	const hash = "_aaaaaaaa"
	long := strings.Repeat("x", 38)
	names := []string{""}
	for i := 0; len(names[i]) < 4; i++ {
		for _, c := range "ax_." {
			names = append(names, names[i]+string(c))
		}
	}
	var tools []ToolName
	for _, server := range []string{"a", "ab"} {
		for _, name := range names[1:] {
			for _, own := range []string{name, name + hash, long + name + "xxxxxxxxx", long + "xxxxxxxxx" + name} {
				prefix, plain := server+NameSeparator, SanitizeName(own)
				hashed := (prefix + plain)[:min(len(prefix+plain), MaxPublicName-len(hash))] + hash
				for _, listed := range []string{prefix + plain, hashed} {
					if len(listed) <= MaxPublicName {
						tools = append(tools, NameLookup(func(string, string) string { return listed }).Tool(server, own))
					}
				}
			}
		}
	}

	type sample struct {
		Pattern
		matched, covered []bool
	}
	r := rand.New(rand.NewPCG(1, 2))
	pick := func(list ...string) string { return list[r.IntN(len(list))] }
	var samples []sample
	for len(samples) < 200 {
		server, name := pick("a", "a", "ab", "*", "a*", "*b"), pick("", "", "", "", long)
		for range 1 + r.IntN(4) {
			name += pick("a", "x", "x", "_", "_", ".", "*", "*", hash)
		}
		p, err := ParsePattern("tool/" + server + pick("/", NameSeparator) + name)
		if err != nil {
			continue
		}
		expression := func(text string) *regexp.Regexp {
			return regexp.MustCompile("^" + strings.ReplaceAll(regexp.QuoteMeta(text), `\*`, ".*") + "$")
		}
		s, atServer, byName := sample{Pattern: p}, expression(server), expression(name)
		for _, tool := range tools {
			here := atServer.MatchString(tool.server)
			own, listed := here && byName.MatchString(tool.upstreamName), here && byName.MatchString(tool.listed)
			match, cover := p.MatchTool(tool), p.CoversTool(tool)
			if match != (own || p.Listed && listed) || !cover && (own || listed) || !p.NeedsListedNames() && listed && !own {
				t.Fatalf("%s, %+v: matches %t, covers %t", p, tool, match, cover)
			}
			s.matched, s.covered = append(s.matched, match), append(s.covered, cover)
		}
		samples = append(samples, s)
	}

	within, apart := 0, 0
	for _, p := range samples {
		for _, q := range samples {
			in, meet := p.Within(q.Pattern), p.Meets(q.Pattern)
			for i := 0; i < len(tools) && (in || !meet); i++ {
				if in && p.matched[i] && !q.matched[i] {
					t.Fatalf("%s is within %s, which does not match %+v", p.Pattern, q.Pattern, tools[i])
				}
				if !meet && p.covered[i] && q.covered[i] {
					t.Fatalf("%s does not meet %s, and both cover %+v", p.Pattern, q.Pattern, tools[i])
				}
			}
			if in && p.Pattern != q.Pattern {
				within++
			}
			if !meet {
				apart++
			}
		}
	}
	if within < 500 || apart < 20_000 {
		t.Errorf("only %d pairs are nested and %d are disjoint: the results are too conservative to be useful", within, apart)
	}
}

func TestUnhidingARewrittenNameDependsOnTheClusterVersion(t *testing.T) {
	rules := []HidingRule{{Of: "tool/crm/admin_*"}, {Of: "tool/crm/admin.list", Shown: true}}
	var old, current HiddenTools
	if err := old.AddByOwnNames(rules...); err != nil || len(old.Rules) != 1 {
		t.Errorf("cluster version 2 keeps %+v (%v)", old.Rules, err)
	}
	if err := current.Add(rules...); err != nil {
		t.Fatal(err)
	}
	if c := current.Compile(); c.Rule("crm", "admin.list") != nil || c.Rule("crm", "admin.delete") == nil {
		t.Errorf("admin.list must be shown and admin.delete hidden by %+v", current.Rules)
	}
}

func TestUnhidingAPatternRemovesItsRule(t *testing.T) {
	for hide, show := range map[string]string{
		"tool/crm__*_delete": "tool/crm__*_delete", "tool/crm/admin_*": "tool/crm__admin_*", "tool/c*__a_b": "tool/*/*",
	} {
		var h HiddenTools
		if err := h.Add(HidingRule{Of: hide}, HidingRule{Of: show, Shown: true}); err != nil || len(h.Rules) > 0 {
			t.Errorf("hide %s, unhide %s leaves %+v (%v)", hide, show, h.Rules, err)
		}
	}
}

func TestTheClosestCacheRuleFitsBest(t *testing.T) {
	last := -1
	for _, name := range []string{"page_*", "*", "*__*_get", "page.*et", "page.get"} {
		fit := (&CacheRule{What: CacheTool, Name: name}).Fit(CacheTool, "page.get")
		if fit <= last || name == "page_*" && fit != 0 {
			t.Errorf("%s fits %d, the rule before it %d", name, fit, last)
		}
		last = fit
	}
}
