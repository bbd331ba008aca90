package atrest

import (
	"bytes"
	"context"
	"crypto/fips140"
	"errors"
	"flag"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
	"pgregory.net/rapid"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/storage/durable"
	"github.com/mcpraft/mcpraft/internal/storage/seal"
)

var rewrite = flag.Bool("rewrite", false, "write golden files that are missing")

const unpaced = 1 << 60

func check(t testing.TB, err error) {
	if err != nil {
		t.Helper()
		t.Fatal(err)
	}
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

var roots = seal.NewRing(must(seal.NewKey()))

func placeOn(disk vfs.FS) Place {
	if err := errors.Join(disk.MkdirAll("data/state", 0o700), durable.SyncDir(disk, "data"), durable.SyncDir(disk, "")); err != nil {
		panic(err)
	}
	return Place{FS: disk, Dir: "data", Disk: "one"}
}

func created(disk vfs.FS, used bool) *Store {
	return must(Create(placeOn(disk), Settings{Mode: Encrypt, Roots: roots}, used))
}

func reopened(disk vfs.FS, mode Mode) *Store {
	return must(Open(Place{FS: disk, Dir: "data", Disk: "one"}, Settings{Mode: mode, Roots: roots}))
}

func settle(s *Store) error { return s.Settle(context.Background(), unpaced, s.Files("data/state")) }

// text is n bytes in which the word "planted" is never far.
func text(n int) []byte {
	var b []byte
	for len(b) < n {
		b = fmt.Appendf(b, "planted %d ", len(b))
	}
	return b[:n]
}

func put(fs vfs.FS, name string, data []byte) {
	f := must(fs.Create(name, ""))
	must(f.Write(bytes.Clone(data)))
	if err := errors.Join(f.Sync(), f.Close(), durable.SyncDir(fs, fs.PathDir(name))); err != nil {
		panic(err)
	}
}

func get(fs vfs.FS, name string) ([]byte, error) {
	f, err := fs.Open(name)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return io.ReadAll(f)
}

func TestWhatIsWrittenIsReadFromAnyPlace(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		disk := vfs.NewMem()
		fs := created(disk, false).FS()
		want := text(rapid.SampledFrom([]int{0, 1, payloadBytes, payloadBytes + 1, 30_000, 40 * payloadBytes}).Draw(rt, "size"))
		w := must(fs.Create("data/f", ""))
		for rest := want; len(rest) > 0; {
			n := min(len(rest), rapid.SampledFrom([]int{1, 100, payloadBytes, 9000, 200_000}).Draw(rt, "write"))
			must(w.Write(rest[:n]))
			if rest = rest[n:]; rapid.Bool().Draw(rt, "sync") {
				check(t, w.Sync())
			}
		}
		check(t, w.Close())
		if got := must(get(fs, "data/f")); !bytes.Equal(got, want) || must(fs.Stat("data/f")).Size() != int64(len(want)) {
			rt.Fatalf("read %d bytes of %d", len(got), len(want))
		}
		if bytes.Contains(must(get(disk, "data/f")), []byte("planted")) {
			rt.Fatal("the disk has the plaintext")
		}
		r := must(fs.Open("data/f"))
		defer r.Close()
		for range 10 {
			at, p := rapid.IntRange(0, len(want)).Draw(rt, "at"), make([]byte, rapid.IntRange(1, 150_000).Draw(rt, "length"))
			n, err := r.ReadAt(p, int64(at))
			if !bytes.Equal(p[:n], want[at:min(len(want), at+len(p))]) || (err == io.EOF) != (n < len(p)) {
				rt.Fatalf("ReadAt(%d bytes, %d) = %d, %v", len(p), at, n, err)
			}
		}
	})
}

func TestACrashLeavesAllThatWasSynced(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		disk := vfs.NewCrashableMem()
		fs := created(disk, false).FS()
		want := text(60_000)
		synced := rapid.IntRange(0, len(want)).Draw(rt, "synced")
		w := must(fs.Create("data/log", ""))
		check(t, durable.SyncDir(fs, "data"))
		must(w.Write(want[:synced]))
		check(t, w.Sync())
		must(w.Write(want[synced:]))
		left := disk.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: rapid.IntRange(0, 100).Draw(rt, "kept"), RNG: rand.New(rand.NewPCG(uint64(synced), 0))})
		got, err := get(reopened(left, Encrypt).FS(), "data/log")
		if err != nil || len(got) < synced || !bytes.HasPrefix(want, got) {
			rt.Fatalf("%d bytes were synced; read %d, %v", synced, len(got), err)
		}
	})
}

func TestChangedPagesAreDamage(t *testing.T) {
	disk := vfs.NewMem()
	fs := created(disk, false).FS()
	want := text(3*payloadBytes + 100)
	put(fs, "data/f", want)
	put(fs, "data/other", want)
	foreign := vfs.NewMem()
	put(created(foreign, false).FS(), "data/f", want)
	good, other := must(get(disk, "data/f")), must(get(disk, "data/other"))
	page := func(b []byte, i int) []byte { return b[i*pageBytes : (i+1)*pageBytes] }
	changes := map[string]func(b []byte) []byte{
		"swapped":              func(b []byte) []byte { copy(page(b, 1), page(good, 2)); copy(page(b, 2), page(good, 1)); return b },
		"repeated":             func(b []byte) []byte { copy(page(b, 2), page(good, 1)); return b },
		"zeroed":               func(b []byte) []byte { clear(page(b, 4)); return b },
		"page of another file": func(b []byte) []byte { copy(page(b, 2), page(other, 2)); return b },
		"plain in its place":   func([]byte) []byte { return want },
		"of another node":      func([]byte) []byte { return must(get(foreign, "data/f")) },
	}
	for name, at := range map[string]int{
		"magic": 0, "cipher": 9, "key id": 12, "salt": 20, "rest of the head": 100, "length": pageBytes + 1, "synced": pageBytes + 5, "offset": pageBytes + 13,
		"nonce": pageBytes + 15, "ciphertext": 2*pageBytes + 500, "tag": 3*pageBytes - 1, "padding": 5*pageBytes - 1,
	} {
		changes["flipped "+name] = func(b []byte) []byte { b[at] ^= 1; return b }
	}
	for name, change := range changes {
		put(disk, "data/f", change(bytes.Clone(good)))
		got, err := get(fs, "data/f")
		if fault.Of(err) != fault.Integrity || fault.As(err).Hint == "" || !bytes.HasPrefix(want, got) {
			t.Errorf("%s: read %d bytes, %v; want damage with a hint", name, len(got), err)
		}
	}
	put(disk, "data/f", good[:3*pageBytes+7])
	if got, err := get(fs, "data/f"); err != nil || !bytes.Equal(got, want[:2*payloadBytes]) {
		t.Errorf("a file that was cut gives %d bytes, %v; want its whole pages", len(got), err)
	}
	good[len(fileMagic)]++
	put(disk, "data/f", good)
	if _, err := get(fs, "data/f"); fault.Of(err) != fault.Unsupported {
		t.Errorf("a newer format gives %v", err)
	}
}

func TestOnANewKeyAndOffWhileFilesAreInUse(t *testing.T) {
	disk, table := vfs.NewMem(), text(700_000)
	placeOn(disk)
	put(disk, "data/state/table", table)
	s := created(disk, true)
	reader, writer := must(s.FS().Open("data/state/table")), must(s.FS().Create("data/state/log", ""))
	log, stop := text(3_000_000), make(chan struct{})
	written := 0
	var users sync.WaitGroup
	users.Go(func() {
		for p := make([]byte, 5000); written+1000 <= len(log); written += 1000 {
			if _, err := reader.ReadAt(p, int64(written%600_000)); err != nil || !bytes.HasPrefix(table[written%600_000:], p) {
				t.Errorf("reading while files are replaced: %v", err)
			}
			select {
			case <-stop:
				return
			default:
				must(writer.Write(log[written : written+1000]))
			}
		}
	})
	for generation := range uint32(6) {
		check(t, s.Follow(generation+1))
		check(t, settle(s))
	}
	close(stop)
	users.Wait()
	check(t, errors.Join(writer.Sync(), writer.Close(), reader.Close()))

	want := map[string][]byte{"data/state/table": table, "data/state/log": log[:written]}
	s = reopened(disk, Encrypt) // it knows no former key
	if r := s.Report(); len(r.Keys) != 1 || !r.Settled && !s.PlainLog() || r.Generation != 6 {
		t.Errorf("after Settle: %+v", r)
	}
	for name, data := range want {
		if !bytes.Equal(must(get(s.FS(), name)), data) || bytes.Contains(must(get(disk, name)), []byte("planted")) {
			t.Errorf("%s is changed, or plain", name)
		}
	}
	s = reopened(disk, Decrypt)
	check(t, errors.Join(settle(s), s.Remove()))
	for name, data := range want {
		if !bytes.Equal(must(get(disk, name)), data) {
			t.Errorf("%s is not plain again", name)
		}
	}
	if names := must(disk.List("data")); len(names) != 1 {
		t.Errorf("the directory holds %v", names)
	}
}

func TestAFileThatIsRemovedMeanwhileStaysAway(t *testing.T) {
	disk := vfs.NewMem()
	placeOn(disk)
	put(disk, "data/state/table", text(10))
	s := created(disk, true)
	check(t, s.Files("data/state").Reseal(func(_, written int64) error {
		_ = s.FS().Remove("data/state/table")
		return nil
	}))
	if names := append(must(disk.List("data/state")), must(disk.List("data"))...); len(names) != 2 {
		t.Errorf("there is %v, want only state and %s", names, KeysFile)
	}
}

// Before each operation on the disk there is a crash, and in another run the disk is full.
func TestNoMomentOfANewKeyLosesAFile(t *testing.T) {
	table := text(20_000)
	whole := func(what string, disk vfs.FS) {
		s := reopened(disk, Encrypt)
		check(t, settle(s))
		if got, err := get(reopened(disk, Encrypt).FS(), "data/state/table"); !bytes.Equal(got, table) {
			t.Fatalf("%s: read %d bytes, %v", what, len(got), err)
		}
	}
	for failing, ended := 1, false; !ended; failing++ {
		disk, operations, armed := vfs.NewCrashableMem(), 0, false
		s := created(errorfs.Wrap(disk, errorfs.InjectorFunc(func(op errorfs.Op) error {
			if !armed {
				return nil
			}
			if operations++; operations != failing {
				return nil
			}
			for _, kept := range []int{0, 50, 100} {
				whole(fmt.Sprint("crash before ", op), disk.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: kept, RNG: rand.New(rand.NewPCG(1, 2))}))
			}
			if op.Kind == errorfs.OpFileWrite || op.Kind == errorfs.OpCreate || op.Kind == errorfs.OpFileSync {
				return syscall.ENOSPC
			}
			return nil
		})), false)
		put(s.FS(), "data/state/table", table)
		check(t, s.Follow(1))
		armed = true
		if err := errors.Join(s.Follow(2), settle(s)); err != nil && !errors.Is(err, syscall.ENOSPC) {
			t.Fatal(err)
		}
		ended = operations < failing
		if names := must(disk.List("data")); len(names) != 2 {
			t.Errorf("a full disk at operation %d leaves %v", failing, names)
		}
		whole("a full disk", disk)
	}
}

func TestDataKeysOpenOnlyWhereTheyBelong(t *testing.T) {
	disk := vfs.NewMem()
	secret := strings.Fields(string(seal.FormatKeys(created(disk, false).Report().Keys...)))
	good := must(get(disk, "data/"+KeysFile))
	flipped := bytes.Clone(good)
	flipped[len(good)-40] ^= 1
	newer := must(roots.SealObject("storage keys one", []byte(`{"format":2,"more":1}`)))
	for name, c := range map[string]struct {
		file  []byte
		disk  string
		roots seal.Ring
		kind  fault.Kind
		says  string
	}{
		"other node":     {good, "two", roots, fault.Integrity, "another data directory"},
		"other root key": {good, "one", seal.NewRing(must(seal.NewKey())), fault.Forbidden, roots.Wanted()[0].String()},
		"cut":            {good[:len(good)/2], "one", roots, fault.Integrity, "damaged"},
		"empty":          {nil, "one", roots, fault.Integrity, "damaged"},
		"flipped":        {flipped, "one", roots, fault.Integrity, "damaged"},
		"newer":          {newer, "one", roots, fault.Unsupported, "newer release"},
	} {
		put(disk, "data/"+KeysFile, c.file)
		_, err := Open(Place{disk, "data", c.disk}, Settings{Mode: Encrypt, Roots: c.roots})
		if fault.Of(err) != c.kind || !strings.Contains(err.Error(), c.says) || fault.As(err).Hint == "" || strings.Contains(err.Error(), secret[len(secret)-1]) {
			t.Errorf("%s: %v", name, err)
		}
		if !bytes.Equal(must(get(disk, "data/"+KeysFile)), c.file) {
			t.Errorf("%s: the file was replaced", name)
		}
	}
}

func TestRemovingARootKeyReplacesTheDataKey(t *testing.T) {
	disk := vfs.NewMem()
	s := created(disk, false)
	put(s.FS(), "data/state/file", text(100))
	next := must(seal.NewKey()).After(roots.Keys())
	for _, step := range []struct {
		name     string
		mode     Mode
		roots    seal.Ring
		replaces bool
	}{
		{"a second file", Encrypt, roots.WithFile(must(seal.NewKey())), false},
		{"without that file", Encrypt, roots, true},
		{"a later key", Encrypt, seal.NewRing(append(roots.Keys(), next)...), true},
		{"without the replaced key", Encrypt, seal.NewRing(next), false},
		{"an offline recovery", "", roots.Opening(seal.NewRing(next)), true},
	} {
		before := s.target()
		s = must(Open(placeOn(disk), Settings{Mode: step.mode, Roots: step.roots}))
		check(t, errors.Join(s.Refresh(t.Context()), settle(s)))
		if retained := s.Report().Keys[0].ID() == before; retained == step.replaces {
			t.Errorf("%s: the data key was retained: %v", step.name, retained)
		}
		if !bytes.Equal(must(get(s.FS(), "data/state/file")), text(100)) {
			t.Errorf("%s: the file changed", step.name)
		}
	}
}

func TestPiecesOpenOnlyInTheirPlace(t *testing.T) {
	s := created(vfs.NewMem(), false)
	sealed := must(s.Seal(nil, []byte("planted"), []byte("entry 1")))
	if got := must(s.Open(sealed, []byte("entry 1"))); string(got) != "planted" || len(sealed) != len(got)+PieceOverhead || !s.Current(sealed) {
		t.Errorf("opened %q of %d bytes", got, len(sealed))
	}
	if _, err := s.Open(sealed, []byte("entry 2")); fault.Of(err) != fault.Integrity {
		t.Errorf("in another place: %v", err)
	}
	for i := range sealed {
		changed := bytes.Clone(sealed)
		changed[i] ^= 1
		if _, err := s.Open(changed, []byte("entry 1")); fault.Of(err) != fault.Integrity {
			t.Errorf("byte %d flipped: %v", i, err)
		}
	}
	check(t, errors.Join(s.Follow(1), s.Follow(2)))
	if s.Current(sealed) {
		t.Error("a piece of the former key counts as current")
	}
}

// golden is a directory of testdata, with a root key that protects nothing else, copied into memory.
func golden(t testing.TB, cipher seal.Cipher) (*Store, vfs.FS) {
	dir, disk := filepath.Join("testdata", cipher.String()), vfs.NewMem()
	place, names := placeOn(disk), []string{KeysFile, "pages", "piece", "root"}
	if _, err := os.Stat(dir); *rewrite && err != nil {
		key := must(seal.NewKey())
		s := must(Create(place, Settings{Cipher: cipher, Roots: seal.NewRing(key)}, false))
		put(s.FS(), "data/pages", text(5000))
		put(disk, "data/piece", must(s.Seal(nil, []byte("golden"), []byte("place"))))
		put(disk, "data/root", seal.FormatKeys(key))
		check(t, os.MkdirAll(dir, 0o755))
		for _, name := range names {
			check(t, os.WriteFile(filepath.Join(dir, name), must(get(disk, "data/"+name)), 0o644))
		}
	}
	for _, name := range names {
		put(disk, "data/"+name, must(os.ReadFile(filepath.Join(dir, name))))
	}
	return must(Open(place, Settings{Roots: seal.NewRing(must(seal.ParseKeys(must(get(disk, "data/root"))))...)})), disk
}

func TestGoldenFilesOpenForEver(t *testing.T) {
	for _, cipher := range []seal.Cipher{seal.AESGCM, seal.ChaCha20Poly1305} {
		if cipher != seal.AESGCM && fips140.Enforced() {
			continue
		}
		s, disk := golden(t, cipher)
		if !bytes.Equal(must(get(s.FS(), "data/pages")), text(5000)) || string(must(s.Open(must(get(disk, "data/piece")), []byte("place")))) != "golden" {
			t.Errorf("%v: other plaintext", cipher)
		}
	}
}

func FuzzPageFile(f *testing.F) {
	s, disk := golden(f, seal.AESGCM)
	f.Add(must(get(disk, "data/pages")))
	f.Fuzz(func(t *testing.T, data []byte) {
		put(disk, "data/f", data)
		if got, _ := get(s.FS(), "data/f"); !bytes.HasPrefix(text(5000), got) {
			t.Errorf("read %q, which was never written", got)
		}
	})
}

func FuzzStorageKeys(f *testing.F) {
	f.Add(must(created(vfs.NewMem(), true).set.Load().encode()))
	f.Fuzz(func(t *testing.T, data []byte) {
		set, err := decodeKeys(data)
		if err != nil {
			return
		}
		if again := must(decodeKeys(must(set.encode()))); again.current().ID() != set.current().ID() || again.plain != set.plain {
			t.Error("what was read is not written alike")
		}
	})
}

func TestBytesAreCountedUnderTheKeyThatSealsThem(t *testing.T) {
	disk := vfs.NewMem()
	placeOn(disk)
	put(disk, "data/state/plain", text(100))
	s := created(disk, true)
	put(s.FS(), "data/state/former", text(payloadBytes))
	check(t, errors.Join(s.Follow(1), s.Follow(2)))
	put(s.FS(), "data/state/current", text(2*payloadBytes))
	keys := s.Report().Keys
	want := map[seal.KeyID]int64{{}: 100, keys[0].ID(): 3 * pageBytes, keys[1].ID(): 4 * pageBytes} // with a head and a last page each
	if got := Measure(s.Files("data/state")); !maps.Equal(got, want) {
		t.Errorf("%v, want %v", got, want)
	}
	check(t, settle(s))
	if got := Measure(s.Files("data/state")); !maps.Equal(got, map[seal.KeyID]int64{keys[1].ID(): 10 * pageBytes}) {
		t.Errorf("after Settle: %v", got)
	}
}
