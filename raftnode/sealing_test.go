package raftnode

import (
	"bytes"
	"io"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/storage/atrest"
	"github.com/mcpraft/mcpraft/internal/storage/seal"
)

// A sealedHost is a cluster of one with a root key.
type sealedHost struct {
	*host
	mode atrest.Mode // of its next start
}

func newSealedHost(t *testing.T) *sealedHost {
	key, err := seal.NewKey()
	if err != nil {
		t.Fatal(err)
	}
	h := new(sealedHost)
	h.host = newCluster(t, func(c *Config) { c.Encryption = atrest.Settings{Mode: h.mode, Roots: seal.NewRing(key)} }).host("n1")
	return h
}

func (h *sealedHost) restartIn(mode atrest.Mode) {
	h.cluster.t.Helper()
	h.close()
	h.mode = mode
	h.start(1)
	h.cluster.ready("n1")
}

// filesWith are the files below path that hold word.
func filesWith(t *testing.T, fs vfs.FS, path, word string) (found []string) {
	t.Helper()
	if names, err := fs.List(path); err == nil {
		for _, name := range names {
			found = append(found, filesWith(t, fs, fs.PathJoin(path, name), word)...)
		}
		return found
	}
	f, err := fs.Open(path)
	if err != nil {
		return nil // it has just been removed
	}
	defer f.Close()
	if data, _ := io.ReadAll(f); bytes.Contains(data, []byte(word)) {
		return []string{path}
	}
	return nil
}

func (h *host) reseal() {
	h.cluster.t.Helper()
	if err := h.node.Reseal(h.cluster.t.Context()); err != nil || !h.node.DataKeys().Report().Settled {
		h.cluster.t.Fatalf("sealing anew: %v, %+v", err, h.node.DataKeys().Report())
	}
}

func TestADirectoryIsEncryptedAndDecryptedOnlyWhenTold(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := newSealedHost(t)
		defer h.cluster.closeAll()
		h.restartIn("")
		h.put("planted-1")
		if len(filesWith(t, h.fs, "data", "planted")) == 0 || h.node.DataKeys() != nil {
			t.Fatal("a node that was told nothing seals")
		}

		h.restartIn(atrest.Encrypt)
		h.put("planted-2")
		h.reseal()
		if found := filesWith(t, h.fs, "data", "planted"); len(found) > 0 || h.node.ident.get().Format != identitySealed {
			t.Errorf("after the switch the word is in %v, and node.json has format %d", found, h.node.ident.get().Format)
		}

		h.close()
		h.mode = ""
		config := h.config(1)
		if _, err := Start(t.Context(), config); fault.Of(err) != fault.Conflict || !strings.Contains(err.Error(), "encryption.mode is not set") {
			t.Errorf("a lost line gives %v", err)
		}
		config.Listener.Close()

		h.restartIn(atrest.Decrypt)
		h.reseal()
		h.restartIn("")
		h.mustHave("planted-1", ReadOptions{Mode: Linearizable})
		h.mustHave("planted-2", ReadOptions{Mode: Linearizable})
		if found := filesWith(t, h.fs, "data", "mcpraftF"); len(found) > 0 || h.node.ident.get().Format != identityMajor {
			t.Errorf("after the switch back %v are sealed, and node.json has format %d", found, h.node.ident.get().Format)
		}
	})
}

func TestLostDataKeysAreNeverReplacedByNewOnes(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := newSealedHost(t)
		defer h.cluster.closeAll()
		h.restartIn(atrest.Encrypt)
		h.close()
		if err := h.fs.Remove("data/" + atrest.KeysFile); err != nil {
			t.Fatal(err)
		}
		config := h.config(1)
		defer config.Listener.Close()
		if _, err := Start(t.Context(), config); fault.Of(err) != fault.Integrity || !strings.Contains(err.Error(), "storage.keys is missing") {
			t.Errorf("the start gives %v", err)
		}
	})
}
