package node

import (
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/config"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/clitest"
	"github.com/mcpraft/mcpraft/raftnode/peer"
)

func TestRenewedCertificatesAreServed(t *testing.T) {
	dir := t.TempDir()
	certFile, keyFile := filepath.Join(dir, "a.crt"), filepath.Join(dir, "a.key")
	ca, err := peer.MakeCA("test")
	if err != nil {
		t.Fatal(err)
	}
	renewed := 0 // also the time at which the files were written, so that it always changes
	write := func() {
		clitest.IssueCertificate(t, ca, certFile, keyFile)
		renewed++
		at := time.Unix(int64(renewed), 0)
		for _, file := range []string{certFile, keyFile} {
			if err := os.Chtimes(file, at, at); err != nil {
				t.Fatal(err)
			}
		}
	}
	write()
	k, err := newCertificateReloader(certFile, keyFile, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	serial := func() string {
		k.checkedAt = time.Time{} // the last look is long ago
		cert, err := k.get(nil)
		if err != nil {
			t.Fatal(err)
		}
		return cert.Leaf.SerialNumber.String()
	}
	first := serial()
	write()
	second := serial()
	if first == second {
		t.Error("the old certificate is served after a renewal")
	}
	if err := os.WriteFile(keyFile, []byte("torn"), 0o600); err != nil {
		t.Fatal(err)
	}
	if serial() != second {
		t.Error("a torn key replaced a certificate that works")
	}
	if err := os.Remove(certFile); err != nil {
		t.Fatal(err)
	}
	if serial() != second {
		t.Error("a missing file took the certificate away")
	}
	write()
	third := serial()
	if third == second {
		t.Error("a renewal after a torn one is not served")
	}

	// A key that becomes readable has the time that it had.
	write()
	key, err := os.ReadFile(keyFile)
	if err != nil {
		t.Fatal(err)
	}
	at := time.Unix(int64(renewed), 0)
	for _, text := range [][]byte{[]byte("unreadable"), key} {
		if err := errors.Join(os.WriteFile(keyFile, text, 0o600), os.Chtimes(keyFile, at, at)); err != nil {
			t.Fatal(err)
		}
		if now := serial(); (now == third) != (len(text) < len(key)) {
			t.Errorf("certificate %s is served after %s, the key has %d of %d bytes", now, third, len(text), len(key))
		}
	}
}

func TestOnlyUnsetStorageSizesAreLeftToTheServer(t *testing.T) {
	loaded, err := config.Load(config.Layers{Set: []string{"node.name=n1", "storage.cache=256MiB"}}) // equal to the default
	if err != nil {
		t.Fatal(err)
	}
	if c := nodeConfig(loaded, nil); c.CacheBytes != 256<<20 || c.MemTableBytes != 0 {
		t.Errorf("the cache has %d bytes, and a memtable %d", c.CacheBytes, c.MemTableBytes)
	}
}
