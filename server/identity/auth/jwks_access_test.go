package auth

import (
	"encoding/pem"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"
)

func TestKeysAreFetchedWithTheCurrentTokenAndCA(t *testing.T) {
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { _, _ = io.WriteString(w, r.Header.Get("Authorization")) }))
	defer server.Close()
	i := Issuer{JWKS: server.URL, JWKSTokenFile: filepath.Join(t.TempDir(), "token"), JWKSCAFile: filepath.Join(t.TempDir(), "ca.crt")}
	r, _ := newRemoteKeys(i, newClient(), nil)
	if _, err := r.download(t.Context()); err == nil {
		t.Error("the fetch succeeds without the files")
	}
	_ = os.WriteFile(i.JWKSCAFile, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}), 0o600)
	for _, token := range []string{"first", "second"} {
		_ = os.WriteFile(i.JWKSTokenFile, []byte(token+"\n"), 0o600)
		if got, err := r.download(t.Context()); string(got) != "Bearer "+token {
			t.Errorf("the server received %q, %v", got, err)
		}
	}
}
