package rootkey

import (
	"bytes"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/storage/seal"
)

var secret = []byte("thirty-two bytes that are secret")

func script(text string) *Program { return &Program{Command: []string{"sh", "-c", text}, Key: "k"} }

func wantError(t *testing.T, what string, err error, kind fault.Kind, says string) {
	t.Helper()
	if fault.Of(err) != kind || !strings.Contains(err.Error(), says) || fault.As(err).Hint == "" {
		t.Errorf("%s: %v (%v); want %v, %q and a hint", what, err, fault.Of(err), kind, says)
	} else if strings.Contains(err.Error(), base64.StdEncoding.EncodeToString(secret)) {
		t.Errorf("%s: the error has the secret: %v", what, err)
	}
}

func TestAProgramReadsOneObjectAndWritesOne(t *testing.T) {
	file := filepath.Join(t.TempDir(), "request")
	got, err := script(`cat >`+file+`; echo '{"data":"d3JhcHBlZA==","later":1}'`).Wrap(t.Context(), []byte("abc"))
	request, _ := os.ReadFile(file)
	if string(got) != "wrapped" || string(request) != `{"version":1,"op":"wrap","key":"k","data":"YWJj"}`+"\n" {
		t.Errorf("it read %s and gave %q, %v", request, got, err)
	}
}

func TestProgramsThatMisbehaveAreNamedAndStopped(t *testing.T) {
	for text, want := range map[string]struct {
		kind fault.Kind
		says string
	}{
		`yes`:                                {fault.Forbidden, "more than 65536 bytes"},
		`yes >&2`:                            {fault.Forbidden, "more than 65536 bytes"},
		`echo first >&2; cat >&2; exit 3`:    {fault.Unavailable, `exit status 3; it said: {"version":1,"op":"wrap","key":"k","data":"[data]"}`},
		`kill -9 $$`:                         {fault.Unavailable, "killed"},
		`echo hello`:                         {fault.Forbidden, "not a single JSON object"},
		`echo '{}'`:                          {fault.Forbidden, "neither data nor error"},
		`echo '{"key":"x","data":"YQ=="}'`:   {fault.Forbidden, "responded for a different key"},
		`echo '{"error":"away","hint":"h"}'`: {fault.Unavailable, "away"},
		`echo '{"error":"no","retry":"no"}'`: {fault.Forbidden, "no"},
	} {
		_, err := script(text).Wrap(t.Context(), secret)
		wantError(t, text, err, want.kind, want.says)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	_, err := script(`sleep 600 | cat`).Wrap(ctx, secret)
	wantError(t, "hangs", err, fault.Unavailable, "in time")
	_, err = (&Program{Command: []string{filepath.Join(t.TempDir(), "none")}}).Wrap(t.Context(), secret)
	wantError(t, "missing", err, fault.Forbidden, "cannot start")
	wantError(t, "echoes", seal.NewRoot("cat", script(`cat`)).Probe(t.Context()), fault.Forbidden, "unencrypted")
	wantError(t, "lies", seal.NewRoot("liar", script(`echo '{"data":"YQ=="}'`)).Probe(t.Context()), fault.Forbidden, "differs from the original")
}

func TestWrongCredentialsAreTriedOnce(t *testing.T) {
	file := filepath.Join(t.TempDir(), "starts")
	p := script(`echo >>` + file + `; echo '{"error":"wrong PIN","hint":"h","retry":"never"}'; exit 1`)
	for range 3 {
		_, err := p.Unwrap(t.Context(), secret)
		wantError(t, "wrong PIN", err, fault.Forbidden, "wrong PIN")
	}
	if starts, _ := os.ReadFile(file); len(starts) != 1 {
		t.Errorf("it was started %d times", len(starts))
	}
}

func TestWhatVaultAnswersIsToldApart(t *testing.T) {
	for _, c := range []struct {
		status int
		body   string
		kind   fault.Kind
		says   string
	}{
		{403, `{"errors":["permission denied"]}`, fault.Unavailable, "403 Forbidden: permission denied"},
		{401, ``, fault.Unavailable, "401"},
		{503, `{"errors":["Vault is sealed"]}`, fault.Unavailable, "Vault is sealed"},
		{400, fmt.Sprintf(`{"errors":["bad %s"]}`, base64.StdEncoding.EncodeToString(secret)), fault.Forbidden, "bad [data]"},
		{307, ``, fault.Forbidden, "307"},
		{200, `<html>`, fault.Unavailable, "not from a Transit engine"},
		{200, `{"data":{"ciphertext":"` + strings.Repeat("x", 2*MaxAnswer) + `"}}`, fault.Unavailable, "not from a Transit engine"},
	} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path != "/v1/transit/encrypt/k" || r.Header.Get("X-Vault-Token") != "t" {
				t.Errorf("asked for %s", r.URL)
			}
			w.Header().Set("Location", "/elsewhere")
			w.WriteHeader(c.status)
			fmt.Fprint(w, c.body)
		}))
		_, err := (&Vault{Address: server.URL, Mount: "transit", Key: "k", Token: func() (string, error) { return "t", nil }}).Wrap(t.Context(), secret)
		wantError(t, c.says, err, c.kind, c.says)
		server.Close()
	}
}

func TestAnUnreadableVaultTokenIsRetryable(t *testing.T) {
	v := &Vault{Token: func() (string, error) { return "", fault.New(fault.Invalid, "vault.token is empty") }}
	_, err := v.Unwrap(t.Context(), secret)
	wantError(t, "empty file", err, fault.Unavailable, "vault.token is empty")
}

func TestAKeyFileThatIsGoneFailsItsProbe(t *testing.T) {
	path := filepath.Join(t.TempDir(), "keys")
	key, _ := seal.NewKey()
	if err := seal.AddToKeyFile(path, key); err != nil {
		t.Fatal(err)
	}
	e, err := File("spare", path)
	if err != nil || e.Probe(t.Context()) != nil || os.Remove(path) != nil {
		t.Fatal(err)
	}
	wantError(t, "gone", e.Probe(t.Context()), fault.NotFound, key.ID().String())
}

func TestMissingKeyFileDoesNotHideANewKeyInAnother(t *testing.T) {
	var s Set
	for _, name := range []string{"missing", "extended"} {
		path := filepath.Join(t.TempDir(), name)
		key, _ := seal.NewKey()
		if err := seal.AddToKeyFile(path, key); err != nil {
			t.Fatal(err)
		}
		e, err := File(name, path)
		if err != nil {
			t.Fatal(err)
		}
		s.Entries = append(s.Entries, e)
	}
	added, _ := seal.NewKey()
	if err := errors.Join(os.Remove(s.Entries[0].Where), seal.AddToKeyFile(s.Entries[1].Where, added)); err != nil {
		t.Fatal(err)
	}
	if now, err := s.Reread(); err != nil || !now.Ring().Has(added.ID()) || !now.Ring().Has(s.Entries[0].ID()) {
		t.Errorf("Reread returned the keys %v and the error %v", now.Ring().Openers(), err)
	}
}

func FuzzAnswer(f *testing.F) {
	f.Add([]byte(`{"key":"k","data":"YQ=="}`))
	f.Add([]byte(`{"error":"no\u001b","retry":"never"}`))
	f.Fuzz(func(t *testing.T, text []byte) {
		a, err := parseResponse(text)
		if err != nil {
			return
		}
		again, _ := json.Marshal(a)
		if b, err := parseResponse(again); err != nil || !bytes.Equal(a.Data, b.Data) {
			t.Errorf("%s is read otherwise: %v", again, err)
		}
		if said := sanitizeMessage(a.Error, secret); strings.ContainsAny(said, "\x1b\n") || strings.Contains(said, string(secret)) {
			t.Errorf("%q would get into a log", said)
		}
	})
}
