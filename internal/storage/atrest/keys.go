package atrest

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/mcpraft/mcpraft/internal/failpoint"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/storage/durable"
	"github.com/mcpraft/mcpraft/internal/storage/seal"
	"github.com/mcpraft/mcpraft/internal/text/strictjson"
)

// KeysFile is the name of the file that holds the data keys of a data directory.
const KeysFile = "storage.keys"

const (
	keysFormat   = 1
	maxKeys      = 32
	maxKeysBytes = 256 << 10
)

// A keySet is the content of KeysFile. It is immutable once in use.
type keySet struct {
	keys       []seal.Key // the last key is the current key
	generation uint32     // see Store.Follow; 0 if not known yet
	plain      bool       // plaintext files and pieces may exist
	plainLog   bool       // the Raft log file may hold plaintext entries, even if only in free pages

	head      []byte       // header of KeysFile as last read or written
	sealedFor []seal.KeyID // root keys listed in head
}

func (k *keySet) current() seal.Key { return k.keys[len(k.keys)-1] }

// with returns a copy of k with a new current key.
func (k keySet) with(c seal.Cipher) (keySet, error) {
	if len(k.keys) == maxKeys {
		return k, fault.New(fault.Quota, "%s has reached the limit of %d data keys: some files are still encrypted with the oldest key", KeysFile, maxKeys).
			WithHint("run mcpraft keys show to see why the files have not been re-encrypted")
	}
	key, err := c.NewKey()
	k.keys = append(slices.Clip(k.keys), key)
	return k, err
}

// keysText is the plaintext of KeysFile.
type keysText struct {
	Format     int    `json:"format"`
	Generation uint32 `json:"generation"`
	Plain      bool   `json:"plain"`
	PlainLog   bool   `json:"plain_log"`
	Keys       string `json:"keys"` // in key file format
}

func (k *keySet) encode() ([]byte, error) {
	return json.Marshal(keysText{keysFormat, k.generation, k.plain, k.plainLog, string(seal.FormatKeys(k.keys...))})
}

// decodeKeys parses the output of encode. Its errors never quote the input.
func decodeKeys(data []byte) (keySet, error) {
	var t keysText
	if json.Unmarshal(data, &t) == nil && t.Format > keysFormat {
		return keySet{}, fault.New(fault.Unsupported, "the file has format %d, but this binary supports %d", t.Format, keysFormat)
	}
	if err := strictjson.DecodeBytes(data, &t); err != nil || t.Format != keysFormat {
		return keySet{}, fault.New(fault.Integrity, "the decrypted file contains no list of data keys")
	}
	keys, err := seal.ParseKeys([]byte(t.Keys))
	if err != nil || len(keys) > maxKeys {
		return keySet{}, fault.New(fault.Integrity, "the decrypted file must contain 1 to %d valid data keys", maxKeys)
	}
	return keySet{keys: keys, generation: t.Generation, plain: t.Plain, plainLog: t.PlainLog}, nil
}

// A Place identifies a data directory.
type Place struct {
	FS   vfs.FS
	Dir  string
	Disk string // directory ID; prevents opening another directory's keys here
}

func (p Place) path() string { return p.FS.PathJoin(p.Dir, KeysFile) }

func (p Place) context() string { return "storage keys " + p.Disk }

// SealedFor returns the IDs of the root keys that can open the data keys of p. It returns
// fs.ErrNotExist if p has no data keys.
func (p Place) SealedFor() ([]seal.KeyID, error) {
	sealed, err := p.readSealed()
	if err != nil {
		return nil, err
	}
	info, err := seal.Inspect(bytes.NewReader(sealed))
	return info.Keys, p.explain(err)
}

func (p Place) readSealed() ([]byte, error) {
	f, err := p.FS.Open(p.path())
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return io.ReadAll(io.LimitReader(f, maxKeysBytes))
}

func (p Place) read(roots seal.Ring) (keySet, error) {
	sealed, err := p.readSealed()
	if err != nil {
		return keySet{}, err
	}
	plain, err := roots.OpenObject(p.context(), sealed)
	if err != nil {
		return keySet{}, p.explain(err)
	}
	set, err := decodeKeys(plain)
	if err != nil {
		return keySet{}, p.explain(err)
	}
	return set, set.recordHead(sealed)
}

func (k *keySet) recordHead(sealed []byte) (err error) {
	if k.head, err = seal.ReadHead(bytes.NewReader(sealed)); err != nil {
		return err
	}
	info, err := seal.Inspect(bytes.NewReader(k.head))
	k.sealedFor = info.Keys
	return err
}

// hintOnlyThisDisk explains how to recover a node whose data directory cannot be decrypted.
const hintOnlyThisDisk = "only this node's disk is affected: while the other nodes are running, move the data directory aside (mcpraft offline move-aside) and start the node, which rejoins without data loss"

// explain adds context and a recovery hint to an error from reading the keys of p.
func (p Place) explain(err error) error {
	if err == nil {
		return nil
	}
	e := fault.As(err)
	switch e.Kind {
	case fault.Forbidden:
		first := "add one of these keys to keys.root"
		if e.Details["keys"] == "" && e.Hint != "" { // the key is configured but denies access
			first = e.Hint
		}
		return fault.New(e.Kind, "cannot decrypt %s: %v", p.path(), err).
			WithReason(fault.ReasonLocked).
			WithStep(fault.StepConfigure).
			WithHint("%s; if the key is lost, %s; if no node can decrypt its data, run `mcpraft keys recover --kit FILE` on each node, or restore a backup listed by `mcpraft backup ls --config FILE`", first, hintOnlyThisDisk)
	case fault.Integrity:
		return fault.New(e.Kind, "%s is damaged, or belongs to another data directory: %v", p.path(), err).
			WithHint("restore the original file of this data directory; otherwise, %s", hintOnlyThisDisk)
	case fault.Unsupported:
		return fault.New(e.Kind, "%s was written by a newer release: %v", p.path(), err).WithHint("start the node with that release")
	}
	return fmt.Errorf("cannot open %s: %w", p.path(), err)
}

// write atomically replaces KeysFile and records the new header in set.
func (p Place) write(roots seal.Ring, set *keySet) error {
	plain, err := set.encode()
	if err != nil {
		return err
	}
	sealed, err := roots.SealObject(p.context(), plain)
	if err != nil {
		return err
	}
	if err := ReplaceFile(p.FS, p.path(), sealed); err != nil {
		return fmt.Errorf("cannot write %s: %w", p.path(), err)
	}
	return errors.Join(set.recordHead(sealed), failpoint.Eval("atrest/saved"))
}

// ReplaceFile atomically replaces the content of a small file with data. A crash leaves either the
// old or the new content.
func ReplaceFile(fs vfs.FS, path string, data []byte) error {
	return durable.ReplaceIn(fs, path, data, func(string) error { return failpoint.Eval("atrest/saving") })
}
