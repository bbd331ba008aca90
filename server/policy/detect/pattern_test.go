package detect

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
)

// checkPatterns compares the matches of a set with those of package regexp.
func checkPatterns(t *testing.T, set *Set, patterns []string, text []byte) {
	t.Helper()
	var want []Span
	for _, p := range patterns {
		for _, m := range regexp.MustCompile(p).FindAllIndex(text, -1) {
			want = append(want, Span{m[0], m[1], "pattern"})
		}
	}
	if got := Merge(set.Scan().search(text)); !slices.Equal(got, Merge(want)) {
		t.Errorf("%q in %q: got %v, want %v", patterns, text, got, Merge(want))
	}
}

func randomPattern(r *rand.Rand, depth int) string {
	atoms := strings.Fields(`a a b ab k \d \s \S \w \b \B ^ $ (?m:^) (?m:$) . (?s:.) [^a] é (?i:é) (?i:k) (?i:s) \pL \p{Han} 東 \x{fffd} 😀 (?:)`)
	repeats := strings.Fields(`* + ? *? +? ?? {2} {0,3} {1,4}? {2,} {0,9} {9} {5,10}`)
	var b strings.Builder
	for range 1 + r.IntN(4) {
		part := atoms[r.IntN(len(atoms))]
		if depth > 0 && r.IntN(4) == 0 {
			part = "(" + randomPattern(r, depth-1) + "|" + randomPattern(r, depth-1) + ")"
		}
		if r.IntN(3) == 0 {
			part = "(?:" + part + ")" + repeats[r.IntN(len(repeats))]
		}
		b.WriteString(part)
	}
	return b.String()
}

func randomText(r *rand.Rand, length int) (text []byte) {
	parts := []string{"a", "b", " ", "1", "\n", "k", "K", "s", "é", "É", "東", "\u212a", "\u017f", "😀", "\xff", "\xc3", "\xb1", "\xe0\x80\x80", "\xed\xa0\x80", "\xc0\x80"}
	parts = parts[:2+r.IntN(len(parts)-1)]
	for range length {
		text = append(text, parts[r.IntN(len(parts))]...)
	}
	return text
}

func TestRandomPatternsMatchAsPackageRegexpDoes(t *testing.T) {
	rounds := 10_000
	if testing.Short() {
		rounds = 600
	}
	r := rand.New(rand.NewPCG(1, 2))
	for round := 0; round < rounds && !t.Failed(); round++ {
		var patterns []string
		for count := []int{1, 1, 1, 1, 1, 1, 2, 3}[round%8]; len(patterns) < count; {
			p := randomPattern(r, 2)
			if _, err := New(nil, []string{p}); err == nil {
				patterns = append(patterns, p)
			}
		}
		set := newSet(t, nil, patterns...)
		for _, g := range set.groups {
			if g.relaxed != nil && round%2 == 1 { // the exact table counts as outgrown
				g.backward().limit = minTable
			}
		}
		for _, length := range []int{4, 20, 80, 4 * lanes * overlap} {
			checkPatterns(t, set, patterns, randomText(r, r.IntN(length)))
		}
	}
}

func TestAMatchCanSpanLanes(t *testing.T) {
	patterns := []string{`<[^>]*>`}
	for _, filler := range []string{"a", "東", "\xb1"} {
		for before := range 4 {
			part := strings.Repeat(filler, lanes*overlap)
			checkPatterns(t, newSet(t, nil, patterns...), patterns, []byte(strings.Repeat(part, before)+"<"+part+part+">"+part))
		}
	}
}

func TestEachOfManyPatternsMatches(t *testing.T) {
	var patterns []string
	var text []byte
	for i := range 3 * maxGroup {
		patterns, text = append(patterns, fmt.Sprintf(`(?i)\bname%d\b`, i)), fmt.Appendf(text, "Name%d, ", i)
	}
	checkPatterns(t, newSet(t, nil, patterns...), patterns, text)
}

func TestFullTablesAreReplacedDuringConcurrentSearches(t *testing.T) {
	patterns := []string{`1.{12}a`, `b[ab]*a[ab]{9}`}
	set := newSet(t, nil, patterns...)
	for _, g := range set.groups {
		g.backward().limit, g.patterns[0].forward().limit = minTable, minTable
	}
	var all sync.WaitGroup
	for seed := range uint64(4) {
		all.Go(func() {
			r := rand.New(rand.NewPCG(seed, 0))
			for range 10 {
				checkPatterns(t, set, patterns, randomText(r, 2000))
			}
		})
	}
	all.Wait()
	for _, g := range set.groups {
		if size := g.backward().table.Load().size; size != minTable {
			t.Errorf("a table has %d bytes", size)
		}
	}
}

var ordinaryPatterns = map[string]string{
	"literal":  `EMP-[0-9]{4,6}`,
	"phone":    `\b\d{3}-\d{3}-\d{4}\b`,
	"password": `(?i)\b(password|passwd|secret|api[_-]?key)\s*[:=]\s*\S+`,
	"names":    `(?i)\b(falcon|osprey|heron|kestrel|merlin|condor|harrier|buzzard)\b`,
	"email":    `[\w.+-]{1,64}@[\w.-]{1,255}\.[a-z]{2,}`,
	"passport": `[A-Z]{2}\d{6}`,
	"unicode":  `\p{Lu}\p{Ll}+ \p{Han}{3}`,
	"gap":      `(?i)secret.{0,40}\d`,
	"gaps":     `\d.{0,40}?[aeiou].{1,20}#`,
}

// variedText returns the words of ordinary in random order.
func variedText(size int) (text []byte) {
	r, words := rand.New(rand.NewPCG(3, 4)), strings.Fields(ordinary)
	for len(text) < size {
		text = append(append(text, words[r.IntN(len(words))]...), ' ')
	}
	return text
}

func TestOrdinaryPatternsNeedFewStates(t *testing.T) {
	text := variedText(200_000)
	for name, p := range ordinaryPatterns {
		set := newSet(t, nil, p)
		scan := set.Scan()
		for range 8 { // a table that grows starts empty
			scan.search(text)
		}
		if states := len(set.groups[0].backward().table.Load().ids); states > 1000 {
			t.Errorf("%s has %d states", name, states)
		}
		if allocs := testing.AllocsPerRun(1, func() { scan.search(text) }); allocs != 0 {
			t.Errorf("%s: a repeated search made %v allocations", name, allocs)
		}
	}
}

func TestAGapOfFixedLengthNeedsFewStates(t *testing.T) {
	r, text := rand.New(rand.NewPCG(5, 6)), []byte(nil)
	for len(text) < 100_000 {
		text = fmt.Appendf(text, "request=%x took %d ms; ", r.Uint64(), r.IntN(900))
		if r.IntN(50) == 0 {
			text = append(text, "Key "...)
		}
	}
	for _, p := range []string{`(?i)key.{32}\b`, `(?i)key.{20,80}\d`, `(?is)key.{100,1000}[0-9=]`, `[A-Z].{32}\d`} {
		set := newSet(t, nil, p)
		checkPatterns(t, set, []string{p}, text)
		if size := set.groups[0].backward().table.Load().size; size > relaxAt {
			t.Errorf("%s has a table of %d bytes", p, size)
		}
	}
}

func TestFalseMarksThatReadFarEndInTheExactPass(t *testing.T) {
	patterns := []string{`a.*x.{9}b`}
	set := newSet(t, nil, patterns...)
	set.groups[0].backward().limit = minTable
	checkPatterns(t, set, patterns, []byte("ax123456789b\n"+strings.Repeat("a", 200_000)+"x12345b\nax123456789b"))
}

func FuzzPattern(f *testing.F) {
	for _, p := range ordinaryPatterns {
		f.Add(p, "EMP-12345 555-010-0199 Api_Key = a@b.org; secret: AB123456 Osprey 東京都 a #")
	}
	f.Add(`(?:ax|bxx?)x?|(|a)*b`, "bxxx aab\xff")
	f.Fuzz(func(t *testing.T, pattern, text string) {
		if set, err := New(nil, []string{pattern}); err == nil && len(pattern) < 200 && len(text) < 2000 {
			checkPatterns(t, set, []string{pattern}, []byte(text))
		}
	})
}

func BenchmarkOrdinaryPatterns(b *testing.B) {
	asciiOnly := func(r rune) rune { return min(r, '~') }
	for kind, text := range map[string][]byte{"varied": variedText(1 << 20), "ascii": bytes.Map(asciiOnly, variedText(1<<20)), "japanese": []byte(strings.Repeat("東京の天気は、晴れです。", 30_000))} {
		for name, p := range ordinaryPatterns {
			set := newSet(b, nil, p)
			b.Run(kind+"/"+name, func(b *testing.B) {
				b.SetBytes(int64(len(text)))
				for b.Loop() {
					_, _ = set.Scan().Find(text)
				}
			})
		}
	}
}
