package detect

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
	"unicode/utf8"

	"github.com/mcpraft/mcpraft/internal/fault"
)

func newSet(t testing.TB, names []string, patterns ...string) *Set {
	t.Helper()
	set, err := New(names, patterns)
	if err != nil {
		t.Fatal(err)
	}
	return set
}

// redact replaces each match in text with its label in angle brackets.
func redact(t testing.TB, scan *Scan, text string) string {
	t.Helper()
	spans, err := scan.Find([]byte(text))
	if err != nil {
		t.Fatal(err)
	}
	for _, span := range slices.Backward(spans) {
		text = text[:span.Start] + "<" + span.Label + ">" + text[span.End:]
	}
	return text
}

// checkRedacted checks a map from texts to their redacted forms. An empty value means no match.
func checkRedacted(t *testing.T, set *Set, cases map[string]string, credentials ...string) {
	t.Helper()
	for text, want := range cases {
		if want == "" {
			want = text
		}
		if got := redact(t, set.Scan(credentials...), text); got != want {
			t.Errorf("%.200q became %.200q, want %.200q", text, got, want)
		}
	}
}

func TestNewRejectsInvalidConfiguration(t *testing.T) {
	if _, err := New([]string{"secret"}, nil); fault.Of(err) != fault.Invalid {
		t.Errorf("unknown detector: %v", err)
	}
	for _, pattern := range []string{``, `(`, `a*`, `a?b?`, `\b`, `^$`, `a|`, `(a{0,3})+`, `x|\B`, "\xff"} {
		if _, err := New(nil, []string{pattern}); fault.Of(err) != fault.Invalid {
			t.Errorf("pattern %q: %v", pattern, err)
		}
	}
	newSet(t, Names, `a+`, `\bx\b`, `a*b`, `(a|b){2,}`, `.`)
}

func TestOverlappingMatchesAreMerged(t *testing.T) {
	checkRedacted(t, newSet(t, []string{Email}, `ID-\d+`, `\d+ units`, `com/\w+`), map[string]string{
		"ID-1ID-2":               "<pattern><pattern>",
		"ID-12 units left":       "<pattern> left",
		"ID-1 a@example.com/x y": "<pattern> <email> y",
	})
}

func TestCredentials(t *testing.T) {
	checkRedacted(t, newSet(t, []string{Credentials}), map[string]string{
		"xopen sesamey open sesame": "x<credential>y <credential>",
		"ababababab":                "<credential>",
		"short, OPEN SESAME":        "",
		"truncatedé!":               "<credential>!",
	}, "", "short", "open sesame", "abababab", "truncated\xc3")
	checkRedacted(t, newSet(t, []string{Secrets}), map[string]string{"open sesame": ""}, "open sesame")
}

func TestInvisible(t *testing.T) {
	const scotland = "\U0001f3f4\U000e0067\U000e0062\U000e0073\U000e0063\U000e0074\U000e007f"
	checkRedacted(t, newSet(t, []string{Invisible}), map[string]string{
		"a\U000e0068\U000e0069\u202eb":     "a<invisible>b",
		"a\u200b\u200c\u200b\u200cb\x00":   "a<invisible>b<invisible>",
		"\u2066a\u2069 \u2067b\u2066c":     "\u2066a\u2069 <invisible>b<invisible>c",
		"\U0001f3f4\U000e0041":             "\U0001f3f4<invisible>",
		scotland + " ❤\ufe0f\u200d🔥\r\n\t": "",
		"می\u200cخواهم क्\u200dष":          "",
		"葛\U000e0100":                      "",

		"\x1b[01;31m\x1b[Kred\x1b[m\x1b[K \x1b[38;5;8mgray\x1b(B \x1b[48;2;8;8;8m": "",
		"\x1b[8ma \x1b[1;08mb \x1b[38;5;1;8mc":                                     "<invisible>[8ma <invisible>[1;08mb <invisible>[38;5;1;8mc",
		"a\x1b[2K\x1b[1A\x1b]0;title\x1b[31":                                       "a<invisible>[2K<invisible>[1A<invisible>]0;title<invisible>[31",

		strings.Repeat("\U000e0041", maxSpans+1): "<invisible>",
	})
}

func TestIDsAreNotCards(t *testing.T) {
	const card = "4111111111111111"
	ids := strings.Repeat("4111111111111112, ", 8)
	want := map[string]string{}
	for _, format := range []string{
		`{"id":%s}`, `{"id": "%s"}`, `{\"order_id\":\"%s\"}`, `{"paymentId":%s}`, `{"orderIDs":["1","%s"]}`, `/orders?id=%s`, `ID: %s`,
		`{"order":%s}`, `{"orders": [7, %s]}`, ids + "%s", "{\n  \"a\": 1,\n  \"order\": %s\n}", `{\n  \"order\": %s}`, `{"span":%s}`,
	} {
		want[fmt.Sprintf(format, card)] = ""
	}
	for _, format := range []string{
		`{"card":%s}`, `{"card":{"id":"%s"}}`, `{"number":%s}`, `{"payment":{"n":%s}}`, `{"n":%s,"exp":"12/28"}`, `{"note":"%s"}`,
		`paid: %s`, `{"id":7,"text":"use %s"}`, `[["ann",%s]]`, "ann,%s,x", strings.Repeat("%[1]s, ", 9), ids + "use %s",
		`{"CCNumber":%s}`, `{"debitcard": %s}`, `{"creditcards":[7,%s]}`, `{\"kreditkartennummer\":%s}`, `{"accountnumber":%s}`,
		`Ann wrote, "use this one": %s`, `"ann": %s`, strings.Repeat("%[1]s, ", 8) + "4111111111111112" + strings.Repeat(", %[1]s", 6),
	} {
		want[fmt.Sprintf(format, card)] = fmt.Sprintf(format, "<card>")
	}
	for _, list := range []string{"cards", "payment_methods"} {
		filler := strings.Repeat("x", 2000)
		far := `{"note":"` + filler + `","` + list + `":[{"note":"` + filler + `","no":`
		want[far+card] = far + "<card>"
		if spans, _ := newSet(t, []string{Card}).Scan().FindBetween([]byte(far), []byte(card), nil); len(spans) != 1 {
			t.Errorf("a value in %s: got %v", list, spans)
		}
	}
	want[`{"id":"4111 1111 1111 1111"}`] = `{"id":"<card>"}`
	checkRedacted(t, newSet(t, []string{Card}), want)
}

func TestCard(t *testing.T) {
	checkRedacted(t, newSet(t, []string{Card}), map[string]string{
		"4111111111111111":               "<card>",
		"pay 4111 1111 1111 1111 123.":   "pay <card> 123.",
		"2026 5555-5555-5555-4444 12/28": "2026 <card> 12/28",
		"3782 822463 10005":              "<card>",
		`a\n4111111111111111`:            `a\n<card>`,
		"n%3D4111111111111111":           "n%3D<card>",
		"n%204111111111111111":           "n%20<card>",
		"4111111111111112":               "",
		"0.4111111111111111":             "",
		"41111111111111110000":           "",
		"a4111111111111111":              "",
		"1700000000004":                  "", // a time in milliseconds that passes the Luhn check

		"4111\u00a01111\u00a01111\u00a01111": "<card>",
		"4111\u202f1111\u20111111&nbsp;1111": "<card>",
		"4444 3333 2222 1111":                "<card>",
		"4242 4242 4242 4242":                "<card>",
		"4131 0342 8245 8809 939":            "<card>",
		"5000 5001 5002 5003":                "",
	})
}

func TestAmbiguousValuesNeedAWord(t *testing.T) {
	const long, short = "4131034282458809939", "501864667909"
	filler := strings.Repeat("and so on ", 20)
	set := newSet(t, []string{Card, Email})
	checkRedacted(t, set, map[string]string{
		"id " + long + ", account " + short:     "",
		"discard " + long + " of the company":   "",
		"a\ncard " + filler + long:              "",
		"My card " + long:                       "My card <card>",
		short + " is my Visa":                   "<card> is my Visa",
		"creditCardNo=" + long:                  "creditCardNo=<card>",
		"银行卡号" + long:                           "银行卡号<card>",
		"name,PAN\n" + filler + "\nann," + long: "name,PAN\n" + filler + "\nann,<card>",
		"cards " + long + " " + filler + short:  "cards <card> " + filler + "<card>",
		"ann@wiki.acme":                         "",
		"E-mail: ann@wiki.acme":                 "E-mail: <email>",
	})
	if spans, _ := set.Scan().FindBetween([]byte(`{"card":{"number":`), []byte(long), nil); len(spans) != 1 {
		t.Errorf("after the name of a member: %v", spans)
	}
}

func TestColorCodesDoNotHideAValue(t *testing.T) {
	const on, off = "\x1b[01;31m\x1b[K", "\x1b[m\x1b[K" // as grep prints them
	body := newGenerator().text(alnum, 36)
	checkRedacted(t, newSet(t, []string{Secrets, Card, Email}), map[string]string{
		"key" + on + "ghp_" + body + off:                "key" + on + "<github-pat>" + off,
		"key=" + on + "ghp_" + off + body + " a":        "key=" + on + "<github-pat> a",
		"a\x1b[2Jghp_" + body:                           "a\x1b[2J<github-pat>",
		"a\x1b[1;38;2;255;255;255mghp_" + body:          "a\x1b[1;38;2;255;255;255m<github-pat>",
		"4111 " + on + "1111" + off + " 1111 1111.":     "<card>.",
		on + "ann" + off + "@" + on + "a.example" + off: on + "<email>" + off,
	})
}

func TestIBAN(t *testing.T) {
	checkRedacted(t, newSet(t, []string{IBAN}), map[string]string{
		"DE89370400440532013000":                               "<iban>",
		"to GB82 WEST 1234 5698 7654 32 today":                 "to <iban> today",
		"gb82west12345698765432.":                              "<iban>.",
		"DE89\u00a03704\u00a00044\u00a00532\u00a00130\u00a000": "<iban>",
		"DE88370400440532013000":                               "",
		"DE893704004405320130001":                              "",
		"XDE89370400440532013000":                              "",
		"DE89 3704":                                            "",
	})
}

func TestSSN(t *testing.T) {
	checkRedacted(t, newSet(t, []string{SSN}), map[string]string{
		"SSN 123-45-6789.":                    "SSN <ssn>.",
		"000-45-6789 666-45-6789 900-45-6789": "",
		"123-00-6789 123-45-0000":             "",
		"1-123-45-6789 123-45-67890":          "",
	})
}

func TestEmail(t *testing.T) {
	checkRedacted(t, newSet(t, []string{Email}), map[string]string{
		"Write to a.b+c@mail.example.org.":     "Write to <email>.",
		"'o'brien@example.com'":                "'<email>'",
		`a\nbob@example.com\n`:                 `a\n<email>\n`,
		"josé@bücher.example":                  "<email>",
		"请联系bob@example.com谢谢":                 "请联系<email>谢谢",
		"react@18.2.0 logo@2x.png @scope/name": "",
		"root@localhost, @example.com":         "",

		"x@self.weight + h@layer.bias + x@self.data":  "",
		"getty@tty1.service, blockdev@dev-sda.target": "",
		"git@github.com:golang/go.git":                "",
		"a@self.com b@c.co.za c@d.Museum d@ad.corp":   "<email> <email> <email> <email>",
		"ann@example.org.Then":                        "<email>",
	})
}

func TestLimitsApplyToTheWholeScan(t *testing.T) {
	for _, match := range []string{"a@example.com", "#"} {
		scan := newSet(t, []string{Secrets, Email}, "#").Scan()
		if _, err := scan.Find([]byte(strings.Repeat(match+" ", maxSpans))); err != nil {
			t.Errorf("%q at the limit: %v", match, err)
		}
		for _, text := range []string{match, ""} {
			if spans, err := scan.Find([]byte(text)); !errors.Is(err, ErrLimit) || spans != nil {
				t.Errorf("%q over the limit: %v, %v", match, spans, err)
			}
		}
	}
}

func TestOnlyOverlappingSecretsExhaustTheScan(t *testing.T) {
	g, set := newGenerator(), newSet(t, []string{Secrets})
	line := "GET / Bearer eyJhbGci" + g.text(alnum, 30) + ".eyJ" + g.text(alnum, 700) + "." + g.text(alnum, 43) + "\n"
	if spans, err := set.Scan().Find([]byte(strings.Repeat(line, 10_000))); len(spans) != 10_000 {
		t.Errorf("a log of JWTs: %d matches, %v", len(spans), err)
	}
	scan := set.Scan()
	for _, text := range []string{strings.Repeat("sk-proj-", 100_000), ordinary} {
		if _, err := scan.Find([]byte(text)); !errors.Is(err, ErrLimit) {
			t.Errorf("%.20q: %v", text, err)
		}
	}
}

func TestDeadlineEndsTheScan(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		scan, text := newSet(t, Names, `\d+x`).Scan(), []byte(strings.Repeat(ordinary, 100))
		if _, err := scan.Find(text); err != nil {
			t.Fatal(err)
		}
		time.Sleep(Timeout + 1)
		if _, err := scan.Find(text); !errors.Is(err, ErrDeadline) || !errors.Is(err, ErrLimit) {
			t.Errorf("got %v", err)
		}
	})
}

func TestDeadlineInterruptsOnePattern(t *testing.T) {
	r, text := rand.New(rand.NewPCG(1, 2)), make([]byte, 16<<20)
	for i := range text {
		text[i] = "ab"[r.IntN(2)]
	}
	for _, expr := range []string{`\d` + strings.Repeat(".", 60) + "b", `a(.*z)?`} { // a new state for each byte, and hours of work
		scan := newSet(t, nil, expr).Scan()
		scan.Deadline = time.Now().Add(50 * time.Millisecond)
		if _, err := scan.Find(text); !errors.Is(err, ErrDeadline) {
			t.Errorf("%s: %v", expr, err)
		}
	}
}

func TestPatternsMatchAsPackageRegexpDoes(t *testing.T) {
	g := newGenerator()
	parts := []string{"a", "b", "ab", "AB", "k", "s", " ", "\n", "1", "é", "É", "\xff", "\xc3", "\u212a", "\u017f"}
	for _, expr := range []string{
		`ab`, `(?i)ab\d?`, `\bab\b`, `\Ba`, `^a|b$`, `(?m)^ab`, `(?m)b$`, `(?i)ks`, `(?i)aé`, `(?i)éa`, `éa+`, `(ab)+1`, `(?s)a.*z|b`,
		`(?s)a(.*z|1)`, `[^a]b`, `\x{fffd}a`, `a(?i:b)`, `\Qa`, `(?U)a.+b`, `.`,
	} {
		set, re := newSet(t, nil, expr), regexp.MustCompile(expr)
		for round := range 40 {
			var text []byte
			for range g.IntN(2048) {
				text = append(text, parts[g.IntN(len(parts)-round%2*2)]...)
			}
			var want []Span
			for _, m := range re.FindAllIndex(text, -1) {
				want = append(want, Span{m[0], m[1], "pattern"})
			}
			if got, err := set.Scan().Find(text); !slices.Equal(got, want) {
				t.Fatalf("%s in %q: got %v, %v, want %v", expr, text, got, err, want)
			}
		}
	}
}

const ordinary = `The task-runner checks disk-usage (see https://example.com/patterns/key-value?id=42).
{"npm_package_version": "1.0.3", "hf_hub_download": true, "at": "2026-03-14T09:26:53Z"} Café, 東京.
cursor eyJvZmZzZXQiOjEyMzQ1LCJvcmRlciI6ImNyZWF0ZWRfYXQifQ
`

func TestOrdinaryTextIsFree(t *testing.T) {
	scan := newSet(t, Names).Scan(strings.Repeat("credential", 10))
	text := []byte(strings.Repeat(ordinary, 1000))
	allocs := testing.AllocsPerRun(1, func() {
		if spans, err := scan.Find(text); spans != nil || err != nil {
			t.Errorf("Find returned %v, %v", spans, err)
		}
	})
	if allocs != 0 {
		t.Errorf("Find used %v allocations", allocs)
	}
}

func FuzzFind(f *testing.F) {
	g := newGenerator()
	for _, format := range formats {
		f.Add("é"+g.token(format, strings.Fields(format.prefixes)[0]), "")
	}
	f.Add(g.privateKey("PRIVATE KEY", 2), "")
	f.Add("4111 1111 1111 1111 DE89370400440532013000 %20123-45-6789 é@é.com", "\xa9@é.com")
	f.Add("\u2066a\u200b\u200b\u200b\U0001f3f4\U000e0067\xff", "\x80\x8b\u200b\u200b")
	f.Add("\x1b[1mé\x1b[K@\x1b(Ba.com\x1b[", "")
	set := newSet(f, Names, `é.`)
	f.Fuzz(func(t *testing.T, text, credential string) {
		spans, err := set.Scan(credential).Find([]byte(text))
		if err != nil && !errors.Is(err, ErrLimit) {
			t.Fatal(err)
		}
		end := 0
		for _, span := range spans {
			if span.Start < end || span.End <= span.Start || span.End > len(text) || span.Label == "" {
				t.Fatalf("invalid spans %v", spans)
			}
			end = span.End
			if utf8.ValidString(text) && !utf8.ValidString(text[span.Start:end]) {
				t.Fatalf("span %v splits a character", span)
			}
		}
	})
}

func BenchmarkFind(b *testing.B) {
	run := func(name string, names []string, unit string, size int) {
		set := newSet(b, names)
		text := []byte(strings.Repeat(unit, size/len(unit)+1)[:size])
		b.Run(fmt.Sprintf("%s/%d", name, size), func(b *testing.B) {
			b.SetBytes(int64(size))
			b.ReportAllocs()
			for b.Loop() {
				_, _ = set.Scan("open sesame").Find(text)
			}
		})
	}
	for _, size := range []int{16, 1 << 10, 16 << 20} {
		for _, name := range Names {
			run(name, []string{name}, ordinary, size)
		}
		run("all", Names, ordinary, size)
	}
	run("keywords", []string{Secrets}, "ghp_ sk- AKIA xoxb- eyJ ", 16<<20)
	run("windows", []string{Secrets}, "sk-proj-", 16<<20)
}

func BenchmarkPatterns(b *testing.B) {
	text := []byte(strings.Repeat(ordinary, 1<<20/len(ordinary)))
	for name, format := range map[string]string{"prefix": `task-%d\d+`, "folded": `(?i)project-%d\d+`, "class": `[A-Z]{3}-%d\d+`} {
		var patterns []string
		for i := range 64 {
			patterns = append(patterns, fmt.Sprintf(format, i))
		}
		set := newSet(b, nil, patterns...)
		b.Run(name, func(b *testing.B) {
			b.SetBytes(int64(len(text)))
			for b.Loop() {
				_, _ = set.Scan().Find(text)
			}
		})
	}
}
