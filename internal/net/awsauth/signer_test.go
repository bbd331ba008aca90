package awsauth

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/mcpraft/mcpraft/internal/fault"
)

// clearEnvironment removes every source of keys, so that no test can reach a real service.
func clearEnvironment(t *testing.T) {
	for _, variable := range os.Environ() {
		if name, _, _ := strings.Cut(variable, "="); strings.HasPrefix(name, "AWS_") {
			t.Setenv(name, "")
		}
	}
	t.Setenv("HOME", t.TempDir())
}

func write(t *testing.T, path, text string) string {
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func writeKeys(t *testing.T, dir, name string) Source {
	return Source{
		AccessKeyFile:    write(t, filepath.Join(dir, "id"), name+"-id"),
		SecretKeyFile:    write(t, filepath.Join(dir, "secret"), name+"-secret"),
		SessionTokenFile: write(t, filepath.Join(dir, "token"), name+"-token"),
	}
}

func start(t *testing.T, source Source) *Signer {
	s := NewSigner(Config{Source: source, Region: "us-west-2", Service: "lambda", Hosts: []string{"a.example"}})
	var running sync.WaitGroup
	running.Go(func() { s.Run(t.Context(), slog.New(slog.NewTextHandler(t.Output(), nil))) })
	t.Cleanup(running.Wait)
	return s
}

// awaitState waits until a fetch has an outcome that matches.
func awaitState(s *Signer, matches func(*keyState) bool) {
	for keys := s.state.Load(); !matches(keys); keys = s.state.Load() {
		<-keys.replaced
	}
}

func sign(t *testing.T, s *Signer, target string) (*url.URL, http.Header) {
	t.Helper()
	to, err := url.Parse("https://a.example" + target)
	if err != nil {
		t.Fatal(err)
	}
	header := http.Header{"Content-Type": {"application/json"}, "Mcp-Session-Id": {"s1"}, "Accept": {"*/*"}, "X-Amz-Security-Token": {"forwarded"}}
	to, signed, err := s.Sign(http.MethodPost, to, "a.example", header, []byte("{}"))
	if err != nil || len(header) != 4 || signed.Get("Accept") != "*/*" {
		t.Fatalf("got %v, %v; the argument is now %v", signed, err, header)
	}
	return to, signed
}

// The signatures are those of botocore 1.29 at the start of virtual time.
func TestSignaturesMatchBotocore(t *testing.T) {
	const runtime = "/runtimes/arn%3Aaws%3Abedrock-agentcore%3Aus-west-2%3A123456789012%3Aruntime%2Fcrm-a1B2c3D4e5/invocations?qualifier=DEFAULT"
	synctest.Test(t, func(t *testing.T) {
		s := start(t, writeKeys(t, t.TempDir(), "first"))
		if err := s.Ready(t.Context()); err != nil {
			t.Fatal(err)
		}
		for _, c := range []struct{ target, sent, signature string }{
			{runtime, runtime, "5b06043d57fe0b5181ec562373b17261ba30a1052f8886c28a9704fbc35e950c"},
			{"", "/", "6eb28a2317efa0a7bc0b088ba086b966c79f9554eb8d15258988a4f7d1ada3d7"},
			{"/a//b/?z=1+2&a=x;y,&z=0&flag", "/a//b/?z=1%202&a=x%3By%2C&z=0&flag", "3f6cd7cac4ab2bfd3741b3d8aa57791e568ea520f7c044fea421ec6ad39c7522"},
		} {
			if to, header := sign(t, s, c.target); to.RequestURI() != c.sent || !strings.HasSuffix(header.Get("Authorization"), c.signature) {
				t.Errorf("%q is sent as %s with %v", c.target, to, header)
			}
		}
	})
}

func TestHostsMatchExactly(t *testing.T) {
	c := Config{Hosts: []string{"a.example", "b.example:443", "[::1]"}}
	for host, want := range map[string]bool{
		"a.example": true, "A.example:8443": true, "b.example": true, "b.example:443": true, "[::1]:9": true,
		"b.example:8443": false, "x.a.example": false, "a.example.org": false, "": false,
	} {
		if c.Lists("https", host) != want {
			t.Errorf("%q is listed: %t", host, !want)
		}
	}
}

func TestReplacedKeyFilesTakeEffectTogether(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		s := start(t, writeKeys(t, dir, "first"))
		synctest.Wait()
		write(t, filepath.Join(dir, "id"), "second-id")
		time.Sleep(minInterval + settleDelay/2)
		if _, header := sign(t, s, "/"); !strings.Contains(header.Get("Authorization"), "first-id") {
			t.Errorf("during the replacement: %v", header)
		}
		writeKeys(t, dir, "second")
		time.Sleep(settleDelay)
		if _, header := sign(t, s, "/"); !strings.Contains(header.Get("Authorization"), "second-id") || header.Get("X-Amz-Security-Token") != "second-token" {
			t.Errorf("after the replacement: %v", header)
		}
		write(t, filepath.Join(dir, "secret"), "")
		time.Sleep(time.Hour)
		if sign(t, s, "/"); s.Err() != nil || !slices.Equal(s.Sent(), []string{"first-id", "first-token", "second-id", "second-token"}) {
			t.Errorf("with an empty file: %v, and it has sent %q", s.Err(), s.Sent())
		}
	})
}

func TestKeysOutliveAnOutageOfTheirSourceUntilTheyExpire(t *testing.T) {
	var down atomic.Bool
	var fetches, lifetime atomic.Int64
	service := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if down.Load() {
			w.WriteHeader(http.StatusInternalServerError)
			return
		}
		expires := time.Now().Add(time.Duration(lifetime.Load()))
		_ = json.NewEncoder(w).Encode(map[string]any{"AccessKeyId": fmt.Sprint("ASIA", fetches.Add(1)), "SecretAccessKey": "a-long-secret", "Token": "token", "Expiration": expires})
	}))
	t.Cleanup(service.Close)
	clearEnvironment(t)
	t.Setenv("AWS_CONTAINER_CREDENTIALS_FULL_URI", service.URL)
	lifetime.Store(int64(2 * time.Second))
	s := start(t, Source{})
	awaitState(s, func(k *keyState) bool { return len(k.sent) >= 4 }) // renewed without any request

	down.Store(true)
	awaitState(s, func(k *keyState) bool { return k.err != nil && k.check() != nil })
	if err := s.Ready(t.Context()); err == nil || s.Err() == nil || !strings.Contains(err.Error(), "500") {
		t.Errorf("with expired keys: %v, %v", err, s.Err())
	}

	lifetime.Store(int64(time.Hour))
	down.Store(false)
	awaitState(s, func(k *keyState) bool { return k.err == nil })
	down.Store(true)
	s.wake <- struct{}{}
	awaitState(s, func(k *keyState) bool { return k.err != nil })
	if sign(t, s, "/"); s.Err() != nil {
		t.Errorf("with valid keys: %v", s.Err())
	}
}

func TestAHungSourceIsReportedAndDoesNotDelayShutdown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := NewSigner(Config{})
		s.fetched = make(chan *keyState) // a fetch that never ends
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if s.Run(ctx, slog.New(slog.DiscardHandler)); s.Err() == nil || s.Ready(t.Context()) == nil {
			t.Errorf("the error is %v", s.Err())
		}
	})
}

func TestErrorsDoNotQuoteTheCredentialsFile(t *testing.T) {
	clearEnvironment(t)
	t.Setenv("AWS_SHARED_CREDENTIALS_FILE", write(t, filepath.Join(t.TempDir(), "credentials"), "[default]\naws_secret_access_key topsecret\n"))
	s := start(t, Source{})
	awaitState(s, func(k *keyState) bool { return k.err != nil })
	if text := s.Err().Error(); strings.Contains(text, "topsecret") || !strings.Contains(text, "the AWS credentials file") {
		t.Errorf("the error is %s", text)
	}
}

// Outside a cloud, a node without keys would wait for an address that never responds.
func TestAMetadataServiceIsUsedOnlyIfItIsConfigured(t *testing.T) {
	clearEnvironment(t)
	if keys, err := (Source{}).Provider("AWS"); fault.Of(err) != fault.Invalid {
		t.Errorf("without any keys: %+v, %v", keys, err)
	}
	t.Setenv("AWS_SHARED_CREDENTIALS_FILE", write(t, filepath.Join(t.TempDir(), "credentials"), ""))
	keys, err := (Source{}).Provider("AWS")
	if found, ok := keys.(*namedProvider); err != nil || !ok {
		t.Errorf("keys are %+v, %v", keys, err)
	} else if _, asks := found.Provider.(*credentials.IAM); asks {
		t.Error("a metadata service would be used")
	}
}
