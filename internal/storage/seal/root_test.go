package seal

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
)

// inverter is a Wrapper that flips every bit.
type inverter struct {
	asked int
	err   error
	twist func([]byte) []byte // of what Unwrap gives
}

func (w *inverter) Wrap(_ context.Context, b []byte) ([]byte, error) {
	w.asked++
	out := bytes.Clone(b)
	for i := range out {
		out[i] ^= 0xff
	}
	return out, w.err
}

func (w *inverter) Unwrap(ctx context.Context, b []byte) ([]byte, error) {
	out, err := w.Wrap(ctx, b)
	if w.twist != nil {
		out = w.twist(out)
	}
	return out, err
}

func sure[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func TestEachRecipientOpensAlone(t *testing.T) {
	file, kit := sure(NewKey()), sure(NewKit())
	all := NewRing(file).WithRoot(NewRoot("token", new(inverter))).WithKit(kit.Public())
	sealed := sure(all.SealForAll("ring", nil, []byte("secret")))
	if ids := sure(SealedFor(sealed)); !SameKeys(ids, all.Wanted()) || len(ids) != 3 {
		t.Errorf("sealed for %v", ids)
	}
	for name, r := range map[string]Ring{
		"file":                             NewRing(file),
		"token":                            Ring{}.WithRoot(NewRoot("token", new(inverter))),
		"kit":                              Ring{}.OpeningKit(kit),
		"spare":                            NewRing(sure(NewKey())).Opening(NewRing(file)),
		"grant":                            Ring{}.Granted(sure(all.Grant(sealed))),
		"token, behind one that is silent": Ring{}.WithRoot(NewRoot("token", &inverter{err: errors.New("no")})).OpeningKit(kit),
	} {
		if got, err := r.Open("ring", nil, sealed); string(got) != "secret" {
			t.Errorf("%s: %q, %v", name, got, err)
		}
		if _, err := r.Open("other", nil, sealed); err == nil {
			t.Errorf("%s opens it for another purpose", name)
		}
	}
	if _, err := (Ring{}).WithKit(kit.Public()).OpeningKit(sure(NewKit())).Open("ring", nil, sealed); fault.Of(err) != fault.Forbidden {
		t.Errorf("the public half and another kit: %v", err)
	}
}

func TestARootIsAskedOnceADayAndMissedByNoObject(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := new(inverter)
		root := NewRoot("kms", w)
		r := Ring{}.WithRoot(root)
		for range 100 {
			sure(r.OpenObject("c", sure(r.SealObject("c", nil))))
		}
		if w.asked != 2 {
			t.Errorf("100 objects took %d requests, want one wrap and its check", w.asked)
		}
		time.Sleep(secretLifetime + time.Second)
		w.err = fault.New(fault.Unavailable, "down")
		sealed := sure(r.SealObject("c", nil))
		if err := root.Probe(t.Context()); fault.Of(err) != fault.Unavailable || !strings.Contains(err.Error(), "root key kms") {
			t.Errorf("Probe = %v", err)
		}
		w.err = nil
		sure(Ring{}.WithRoot(NewRoot("kms", w)).OpenObject("c", sealed))
	})
}

func TestASilentRootIsAskedAgainAtOnceOnlyIfThereIsNoOther(t *testing.T) {
	w := &inverter{err: fault.New(fault.Unavailable, "down")}
	alone := Ring{}.WithRoot(NewRoot("kms", w))
	for range 3 {
		sure(alone.WithFile(sure(NewKey())).SealObject("c", nil))
	}
	if w.asked != 1 {
		t.Errorf("beside a key file it was asked %d times", w.asked)
	}
	w.err = nil
	if _, err := alone.SealObject("c", nil); err != nil {
		t.Errorf("it is back, and alone: %v", err)
	}
}

// failingUnwrap is an inverter whose Unwrap first calls fail.
type failingUnwrap struct {
	inverter
	fail func(wrapped []byte) error
}

func (w *failingUnwrap) Unwrap(ctx context.Context, wrapped []byte) ([]byte, error) {
	if err := w.fail(wrapped); err != nil {
		return nil, err
	}
	return w.inverter.Unwrap(ctx, wrapped)
}

func TestOnlyAChangedRootKeyIsOutdated(t *testing.T) {
	old := NewRoot("kms", new(inverter))
	head := ValueHead(sure(Ring{}.WithRoot(old).SealForAll("ring", nil, []byte("secret"))))
	for _, kind := range []fault.Kind{fault.Unavailable, fault.Forbidden} {
		for _, c := range []struct {
			name     string
			fails    func(request int, oldEnvelope bool) bool
			outdated int
		}{
			{"no failure", func(int, bool) bool { return false }, 0},
			{"one failure", func(request int, _ bool) bool { return request == 1 }, 0},
			{"outage", func(int, bool) bool { return true }, 0},
			{"changed key", func(_ int, oldEnvelope bool) bool { return oldEnvelope }, 1},
		} {
			w := &failingUnwrap{fail: func([]byte) error { return nil }}
			root := NewRoot("kms", w)
			if err := root.Probe(t.Context()); err != nil {
				t.Fatal(err)
			}
			requests := 0
			w.fail = func(wrapped []byte) error {
				if requests++; c.fails(requests, bytes.Equal(wrapped, old.current.wrapped)) {
					return fault.New(kind, "cannot unwrap")
				}
				return nil
			}
			if ids := (Ring{}).WithRoot(root).Outdated(t.Context(), head); len(ids) != c.outdated {
				t.Errorf("%s (%v): Outdated = %v, want %d keys", c.name, kind, ids, c.outdated)
			}
		}
	}
}

func TestNothingIsSealedForARootThatCannotOpenIt(t *testing.T) {
	for name, w := range map[string]*inverter{
		"lies":    {twist: func(b []byte) []byte { b[0]++; return b }},
		"refuses": {err: errors.New("no")},
	} {
		alone := Ring{}.WithRoot(NewRoot(name, w)).WithKit(sure(NewKit()).Public())
		if _, err := alone.SealObject("c", nil); fault.Of(err) != fault.Forbidden {
			t.Errorf("%s, beside a kit: %v", name, err)
		}
		both := alone.WithFile(sure(NewKey()))
		if info := sure(Inspect(bytes.NewReader(sure(both.SealObject("c", nil))))); !SameKeys(info.Keys, both.Answering()) || len(info.Keys) != 2 {
			t.Errorf("%s, beside a file: sealed for %v", name, info.Keys)
		}
	}
}

func TestAKitIsTypedInAndMistakesAreFoundByLine(t *testing.T) {
	kit := sure(NewKit())
	text := string(sure(kit.Format("")))
	typed := strings.ReplaceAll(text[:strings.Index(text, "#")]+strings.ToUpper(text[strings.Index(text, "\n1:"):]), "\n", " \r\n")
	if got := sure(ParseKit([]byte(typed), nil)); got.Public().ID() != sure(ParsePublicKit(kit.Public().Format())).ID() {
		t.Error("the halves have two ids")
	}
	at := strings.Index(text, "\n2: ") + 4
	slip := "0"
	if text[at] == '0' {
		slip = "1"
	}
	for given, says := range map[string]string{
		text[:at] + slip + text[at+1:]:             `line "2:" of recovery kit`,
		text[:strings.Index(text, "3: ")]:          "is incomplete or does not match its ID",
		strings.Replace(text, "kit 1", "kit 2", 1): "version",
		string(kit.Public().Format()):              "public half",
		"":                                         "not a recovery kit",
	} {
		if _, err := ParseKit([]byte(given), nil); err == nil || !strings.Contains(err.Error(), says) || fault.As(err).Hint == "" {
			t.Errorf("%v, want %q and a hint", err, says)
		}
	}
	if _, err := ParsePublicKit([]byte(text)); err == nil || !strings.Contains(err.Error(), "must not be stored on a node") {
		t.Errorf("the secret half as the public one: %v", err)
	}
	locked := sure(kit.Format("right"))
	if _, err := ParseKit(locked, func() (string, error) { return "wrong", nil }); fault.Of(err) != fault.Forbidden {
		t.Errorf("a wrong passphrase: %v", err)
	}
	if printed := fmt.Sprintf("%v %+v %#v", kit, *kit, kit); strings.Contains(printed, fmt.Sprintf("%x", kit.seed()[:4])) {
		t.Error("printing a kit shows its secret")
	}
}

// goldenKit is a kit that protects nothing else, and a value of version 2 for it and for a root.
func goldenKit(t testing.TB) (text, value []byte) {
	const dir = "testdata/kit/"
	if _, err := os.Stat(dir); err != nil && *rewrite {
		kit := sure(NewKit())
		value := sure(Ring{}.WithRoot(NewRoot("golden", new(inverter))).WithKit(kit.Public()).SealForAll("golden", []byte{1}, []byte("for ever")))
		if err := errors.Join(os.Mkdir(dir, 0o755), os.WriteFile(dir+"secret", sure(kit.Format("golden")), 0o644),
			os.WriteFile(dir+"public", kit.Public().Format(), 0o644), os.WriteFile(dir+"value", value, 0o644)); err != nil {
			t.Fatal(err)
		}
	}
	return sure(os.ReadFile(dir + "secret")), sure(os.ReadFile(dir + "value"))
}

func TestAGoldenKitOpensForEver(t *testing.T) {
	text, value := goldenKit(t)
	kit := sure(ParseKit(text, func() (string, error) { return "golden", nil }))
	for _, r := range []Ring{Ring{}.OpeningKit(kit), Ring{}.WithRoot(NewRoot("golden", new(inverter)))} {
		if got, err := r.Open("golden", []byte{1}, value); string(got) != "for ever" {
			t.Errorf("%v: %q, %v", r.Openers(), got, err)
		}
	}
	if !bytes.Equal(kit.Public().Format(), sure(os.ReadFile("testdata/kit/public"))) {
		t.Error("the public half is written otherwise")
	}
}

func FuzzObjectOfFormat2(f *testing.F) {
	text, value := goldenKit(f)
	kit := sure(ParseKit(text, func() (string, error) { return "golden", nil }))
	f.Add(value)
	f.Fuzz(func(t *testing.T, sealed []byte) {
		for _, r := range []Ring{Ring{}.OpeningKit(kit), Ring{}.WithRoot(NewRoot("golden", new(inverter)))} {
			if got, err := r.Open("golden", []byte{1}, sealed); err == nil && !bytes.Equal(sealed, value) {
				t.Errorf("other bytes open, to %q", got)
			}
		}
	})
}

func FuzzKit(f *testing.F) {
	kit := sure(newKit(bytes.Repeat([]byte{7}, keyBytes), time.Unix(0, 0)))
	f.Add(sure(kit.Format("")))
	f.Add(kit.Public().Format())
	f.Fuzz(func(t *testing.T, text []byte) {
		if got, err := ParseKit(text, func() (string, error) { return "", errors.New("none") }); err == nil && got.public.id != kit.public.id {
			t.Errorf("a changed text is %v", got)
		}
		if got, err := ParsePublicKit(text); err == nil && got.id != kit.public.id {
			t.Errorf("a changed text is %v", got.id)
		}
	})
}
