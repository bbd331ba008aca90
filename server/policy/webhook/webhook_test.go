package webhook

import (
	"crypto/fips140"
	"encoding/base64"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	standard "github.com/standard-webhooks/standard-webhooks/libraries/go"
)

func TestReferenceLibraryVerifiesSignatures(t *testing.T) {
	key, body := strings.Repeat("k", 32), []byte(`{"a":1}`)
	verifier, err := standard.NewWebhookRaw([]byte(key))
	if err != nil {
		t.Fatal(err)
	}
	for _, secret := range []string{key, "whsec_" + base64.StdEncoding.EncodeToString([]byte(key)), "whsec_" + base64.RawStdEncoding.EncodeToString([]byte(key))} {
		header, err := Sign(secret, "a-17", time.Now(), body)
		if err != nil || verifier.Verify(body, header) != nil || verifier.Verify([]byte(`{"a":2}`), header) == nil {
			t.Errorf("secret %s: %v, %v", secret, header, err)
		}
	}
}

func TestShortSecretIsAnErrorOnlyInFIPSMode(t *testing.T) {
	for secret, short := range map[string]bool{strings.Repeat("k", 13): true, "whsec_a2tra2tra2tr": true, strings.Repeat("k", 14): false} {
		if _, err := Sign(secret, "a-17", time.Now(), nil); (err != nil) != (short && fips140.Enforced()) {
			t.Errorf("secret %s: %v", secret, err)
		}
	}
}

func TestPostRejectsRedirectsAndEndlessBodies(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/moved" {
			http.Redirect(w, r, "/endless", http.StatusTemporaryRedirect)
			return
		}
		for err := error(nil); err == nil; {
			_, err = w.Write(make([]byte, 1<<20))
		}
	}))
	defer server.Close()
	for path, want := range map[string]string{"/moved": "status 307", "/endless": "exceeds 100 bytes"} {
		if _, err := Post(t.Context(), server.Client().Transport, server.URL+path, http.Header{}, nil, 100); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: got %v, want %s", path, err, want)
		}
	}
}

func TestPostIsRepeatedOnANewConnection(t *testing.T) {
	var used sync.Map
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if _, again := used.LoadOrStore(r.RemoteAddr, true); again {
			panic(http.ErrAbortHandler)
		}
	}))
	defer server.Close()
	for range 3 {
		if _, err := Post(t.Context(), server.Client().Transport, server.URL, http.Header{}, []byte("{}"), 100); err != nil {
			t.Fatal(err)
		}
	}
}
