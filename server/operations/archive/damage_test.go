package archive

import (
	"bytes"
	"crypto/fips140"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/storage/seal"
	"github.com/mcpraft/mcpraft/snapshot"
	"github.com/mcpraft/mcpraft/snapshot/recovery"
	"github.com/mcpraft/mcpraft/test/model/bubble"
	"github.com/mcpraft/mcpraft/wal"
)

// A filled destination has every kind of object, of a history that is known index by
// index: a backup, segments, a second backup between two of them, segments.
type filled struct {
	*world
	a       *Archiver
	run     wal.Run
	ids     []string                 // of the backups, the oldest first
	bases   []uint64                 // their indexes
	digests map[uint64]record.Digest // after the entry of that index
	objects map[string][]byte        // as they were stored
}

func fill(t *testing.T, p seal.Policy) *filled {
	w := newWorld(t)
	w.policy = p
	f := &filled{world: w, a: w.archiver(PITR{Flush: time.Second}), objects: map[string][]byte{}}
	depose := w.serve(f.a.Run)
	segment := func(writes int, label string) {
		w.write(writes, 4000)
		if label != "" {
			w.replica.Must(t, self, &fsm.PutLabel{Name: label})
		}
		time.Sleep(3 * time.Second)
	}
	f.backUp()
	segment(2, "one")
	segment(2, "two")
	f.backUp()
	segment(1, "")
	segment(18, "three") // more than one chunk
	segment(2, "")
	depose()
	for _, id := range f.ids {
		if _, err := f.a.Verify(t.Context(), id, snapshot.LevelDrill, nil); err != nil {
			t.Fatal(err)
		}
		if err := f.a.Hold(t.Context(), id, snapshot.Hold{Reason: "audit " + id}); err != nil {
			t.Fatal(err)
		}
	}
	f.run = w.check().Runs[0]
	f.digests = digestsOf(t, w.history)
	for _, name := range w.store.Names() {
		f.objects[name] = w.store.Bytes(name)
	}
	return f
}

func (f *filled) backUp() {
	f.t.Helper()
	m, err := f.a.Backups.Run(f.t.Context(), "test", nil)
	if err != nil {
		f.t.Fatal(err)
	}
	f.ids, f.bases = append(f.ids, m.ID), append(f.bases, m.State.Index)
	time.Sleep(time.Second) // ids are by the second
}

// digestsOf replays a history one entry at a time.
func digestsOf(t *testing.T, history []wal.Entry) map[uint64]record.Digest {
	t.Helper()
	m, err := fsm.Open("replayed", fsm.Options{FS: vfs.NewMem()})
	if err != nil {
		t.Fatal(err)
	}
	digests := map[uint64]record.Digest{}
	for _, e := range history {
		if _, err := m.Apply([]fsm.Entry{{Index: e.Index, Term: e.Term, Data: e.Data}}); err != nil {
			t.Fatal(err)
		}
		digests[e.Index] = m.Meta().Digest
	}
	if err := m.Close(); err != nil {
		t.Fatal(err)
	}
	return digests
}

// heal puts every object back.
func (f *filled) heal() {
	for _, name := range f.store.Names() {
		if f.objects[name] == nil {
			f.store.Set(name, nil)
		}
	}
	for name, data := range f.objects {
		f.store.Set(name, data)
	}
}

// verdict is what `pitr verify` and `backup verify` say of a destination: every problem,
// with its hint. It is empty when both would end with exit code 0.
func (f *filled) verdict() string {
	f.t.Helper()
	var said []string
	v, err := f.a.VerifySegments(f.t.Context(), nil)
	if err != nil {
		f.t.Fatal(err)
	}
	for _, d := range v.Damage {
		said = append(said, d.Object+": "+d.Problem+"; "+d.Hint)
	}
	for _, g := range v.Gaps {
		if g.Reason() != "recorded" {
			said = append(said, g.String())
		}
	}
	for _, id := range f.ids {
		_, err := f.a.Verify(f.t.Context(), id, snapshot.LevelDecode, nil)
		switch fault.Of(err) {
		case 0:
		case fault.Integrity, fault.NotFound:
			said = append(said, err.Error()+"; "+fault.As(err).Hint)
		default:
			f.t.Errorf("Verify = %v", err)
		}
	}
	return strings.Join(said, "\n")
}

// restore is the state at index, or up to where the restore stops.
func (f *filled) restore(u recovery.Until, stop bool) (recovery.Reached, error) {
	f.t.Helper()
	h, err := recovery.ReadHistory(f.t.Context(), snapshot.Backups{Store: f.store, Cluster: record.ID{2}, Policy: f.policy})
	if err != nil {
		f.t.Fatal(err)
	}
	plan, err := h.Plan(f.t.Context(), u)
	if err != nil {
		return recovery.Reached{}, err
	}
	return plan.Run(f.t.Context(), recovery.Target{Dir: "restored", Configuration: []byte("one voter")}, record.LogTimeAt(time.Now()),
		recovery.ReplayOptions{FS: vfs.NewMem(), StopBeforeDamage: stop})
}

// mustRestore says that the point at index is as it was.
func (f *filled) mustRestore(what string, index uint64) {
	f.t.Helper()
	got, err := f.restore(recovery.Until{Index: index}, false)
	if err != nil || got.Index != index || got.Reached != f.digests[index] {
		f.t.Errorf("%s: to index %d: reached %d with %v, want %v; %v", what, index, got.Index, got.Reached, f.digests[index], err)
	}
}

// A class is a part of an object that means one thing.
type class struct {
	name     string
	from, to int
}

// classes cuts names and lengths into classes.
type classes struct {
	at   int
	list []class
}

func (c *classes) add(name string, n int) {
	if n > 0 {
		c.list = append(c.list, class{name, c.at, c.at + n})
	}
	c.at += n
}

// sealedClasses are those of docs/format/seal.md, from at on.
func (c *classes) sealed(object []byte, p seal.Policy) {
	c.add("magic", 8)
	c.add("format", 2)
	c.add("cipher", 1)
	c.add("compression", 1)
	c.add("salt", 16)
	recipients := int(object[c.at])
	c.add("number of recipients", 1)
	for i := range recipients {
		c.add(fmt.Sprint("id of recipient ", i), 8)
		n := int(object[c.at])
		c.add(fmt.Sprint("length of wrapped key ", i), 1)
		c.add(fmt.Sprint("wrapped key ", i), n)
	}
	c.add("authenticator", 32)
	nonce := 0
	if p.Cipher == seal.AESGCM {
		nonce = 12
	}
	for i := 0; c.at < len(object); i++ {
		chunk := min(len(object)-c.at, nonce+64<<10+16)
		c.add(fmt.Sprint("nonce of chunk ", i), nonce)
		c.add(fmt.Sprint("chunk ", i), chunk-nonce-16)
		c.add(fmt.Sprint("tag of chunk ", i), 16)
	}
}

func classesOf(name string, object []byte, p seal.Policy) []class {
	var c classes
	switch kindOf(name) {
	case "wal":
		for _, part := range []class{
			{"magic of the segment", 0, 8},
			{"format of the segment", 0, 2},
			{"cluster", 0, 16},
			{"timeline", 0, 8},
			{"sequence", 0, 8},
			{"first index", 0, 8},
			{"first log time", 0, 8},
			{"previous", 0, 32},
			{"checksum of the header", 0, 4},
		} {
			c.add(part.name, part.to)
		}
		c.sealed(object, p)
	case "state":
		c.sealed(object, p)
	case "label":
		c.add("name", len(object)-1)
		c.add("end of line", 1)
	default:
		c.add("name of the hash", len(`{"sha256":"`))
		c.add("hash", 64)
		c.add("name of the body", len(`","body":`))
		c.add("format", len(`{"format":1`))
		c.add("value", len(object)-c.at-len("}}\n"))
		c.add("ends", 3)
	}
	return c.list
}

// kindOf is the folder of an object.
func kindOf(name string) string { return strings.Split(name, "/")[2] }

// A damage is something that happens to an object.
type damage struct {
	what string
	data []byte // nil: it is gone
}

// damages are all that may happen to one object: each class of its bytes flipped and
// cut, all of it doubled, emptied and gone, and each other of its kind in its place.
func (f *filled) damages(name string) (list []damage) {
	data := f.objects[name]
	for _, c := range classesOf(name, data, f.policy) {
		for _, at := range slices.Compact([]int{c.from, (c.from + c.to) / 2, c.to - 1}) {
			changed := bytes.Clone(data)
			changed[at] ^= 1
			list = append(list, damage{fmt.Sprintf("%s: byte %d flipped", c.name, at), changed})
		}
		list = append(list, damage{c.name + ": cut in front of it", data[:c.from]})
	}
	list = append(list, damage{"doubled", append(bytes.Clone(data), data...)}, damage{"a byte more", append(bytes.Clone(data), 0)}, damage{"gone", nil})
	for other := range f.objects {
		if other != name && kindOf(other) == kindOf(name) {
			list = append(list, damage{"in its place: " + other, f.objects[other]})
		}
	}
	if testing.Short() {
		return few(list)
	}
	return list
}

// few is a part of them: of each class of bytes one flip and one cut.
func few(list []damage) []damage {
	seen := map[string]bool{}
	return slices.DeleteFunc(list, func(d damage) bool {
		class, how, ok := strings.Cut(d.what, ": ")
		key := class + how[:min(len(how), 4)] // byte or cut
		if !ok || strings.HasPrefix(d.what, "in its place") {
			key = class
		}
		again := seen[key]
		seen[key] = true
		return again
	})
}

// policies are the ways to protect a destination: each cipher, with and without
// compression, for more keys than one.
func policies(t *testing.T) map[string]seal.Policy {
	ring := func(c seal.Cipher) seal.Ring {
		var keys []seal.Key
		for range 2 {
			key, err := c.NewKey()
			if err != nil {
				t.Fatal(err)
			}
			keys = append(keys, key)
		}
		return seal.NewRing(keys...)
	}
	all := map[string]seal.Policy{
		"plain":   {},
		"aes_gcm": {Compression: seal.Zstd, Cipher: seal.AESGCM, Ring: ring(seal.AESGCM)},
	}
	if !fips140.Enforced() && !testing.Short() {
		all["chacha"] = seal.Policy{Cipher: seal.ChaCha20Poly1305, Ring: ring(seal.ChaCha20Poly1305)}
	}
	return all
}

// Whatever happens to one object of the destination is found, the object is named, and
// what it costs is said.
func TestEveryDamageOfEveryObjectIsFoundAndNamed(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		for protection, p := range policies(t) {
			f := fill(t, p)
			if said := f.verdict(); said != "" {
				t.Fatalf("%s: nothing is wrong, and they say %s", protection, said)
			}
			seen := map[string]int{}
			for name := range f.objects {
				for _, d := range f.damages(name) {
					f.store.Set(name, d.data)
					said, want := f.verdict(), f.tells(name, d)
					if !strings.Contains(said, want[0]) || !strings.Contains(said, want[1]) {
						t.Errorf("%s: %s, %s: said is %q, want %q", protection, name, d.what, said, want)
					}
					f.heal()
					seen[kindOf(name)]++
				}
			}
			t.Logf("%s: damages tried by kind of object: %v", protection, seen)
			for _, kind := range []string{"manifest", "state", "hold", "verify", "wal", "label"} {
				if seen[kind] == 0 || seen[kind] < 8 && !testing.Short() {
					t.Errorf("%s: %d damages of a %s tried", protection, seen[kind], kind)
				}
			}
		}
	})
}

// tells is what must be said of a damage: the object, and what it costs.
func (f *filled) tells(name string, d damage) [2]string {
	object, cost := name, ""
	switch kindOf(name) {
	case "manifest", "state":
		cost = "this backup cannot be restored"
		if d.data == nil && kindOf(name) == "manifest" {
			object, cost = strings.TrimSuffix(name[strings.LastIndex(name, "/")+1:], ".json"), "not found in"
		}
	case "hold":
		cost = "the backup is still held"
		if d.data == nil {
			object, cost = "", "" // it is released
		}
	case "verify":
		cost = "the result of the backup's latest verification is lost"
		if d.data == nil {
			object, cost = "", "" // it was never checked
		}
	case "wal":
		ref, _ := wal.ParseName(name)
		cost = fmt.Sprintf("to %d are lost", ref.Last)
		if d.data == nil {
			object, cost = fmt.Sprintf("to %d: ", ref.Last), fmt.Sprintf("segment %d is missing", ref.Sequence)
		}
	case "label":
		cost = "no data is lost"
		if d.data == nil {
			cost = "--to-index"
		}
	}
	return [2]string{object, cost}
}

// A restore to a point in front of a damaged segment is as if nothing were; to a point
// in it, or behind it with no backup between, it is refused, or ends exactly before the
// damage, as asked.
func TestRestoresRefuseDamageOrStopBeforeIt(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		for protection, p := range policies(t) {
			f := fill(t, p)
			victim := f.victim()
			for i, d := range few(f.damages(victim.Name())) {
				what := protection + ", " + d.what
				f.store.Set(victim.Name(), d.data)
				if i%4 == 0 {
					f.mustRestore(what, victim.First-1)
				}
				u := []recovery.Until{{Index: victim.Last}, {Index: f.newest}, {Latest: true}, {Time: f.timeOf(f.newest)}}[i%4]
				if got, err := f.restore(u, false); fault.Of(err) != fault.Integrity || !strings.Contains(err.Error(), fmt.Sprint("segment ", victim.Sequence)) {
					t.Errorf("%s: to %v: reached %d, %v", what, u, got.Index, err)
				}
				got, err := f.restore(u, true)
				if err != nil || got.Stopped == nil || got.Index < victim.First-1 || got.Index >= victim.Last || got.Reached != f.digests[got.Index] {
					t.Errorf("%s: to %v, or before the damage: reached %d of %d to %d with %v, want %v; %v", what, u, got.Index, victim.First, victim.Last, got.Reached, f.digests[got.Index], err)
				}
				f.heal()
			}
			f.mustRestore(protection, f.newest)
			f.close()
		}
	})
}

// A damaged backup costs time: the one before it and the log lead to the same point.
// Without one before it, nothing is restored.
func TestRestoresGoRoundADamagedBackup(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		for protection, p := range policies(t) {
			if protection == "chacha" {
				continue // differs in nothing that this is about
			}
			f := fill(t, p)
			for name := range f.objects {
				if kind := kindOf(name); kind != "state" && kind != "manifest" {
					continue
				}
				for i, d := range few(f.damages(name)) {
					what := protection + ", " + name + ", " + d.what
					f.store.Set(name, d.data)
					if strings.Contains(name, f.ids[1]) {
						f.mustRestore(what, f.newest)
					} else {
						if i%4 == 0 { // it is not read, whatever is wrong with it
							f.mustRestore(what, f.bases[1])
						}
						if got, err := f.restore(recovery.Until{Index: f.bases[1] - 1}, true); err == nil {
							t.Errorf("%s: restored to index %d from nothing", what, got.Index)
						}
					}
					f.heal()
				}
			}
		}
	})
}

// What stands beside backups and segments costs no point when it is damaged.
func TestRestoresDoNotNeedWhatStandsBeside(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		f := fill(t, seal.Policy{})
		for name := range f.objects {
			if kind := kindOf(name); kind != "hold" && kind != "verify" && kind != "label" {
				continue
			}
			for _, d := range few(f.damages(name)) {
				f.store.Set(name, d.data)
				f.mustRestore(name+", "+d.what, f.newest)
				f.heal()
			}
		}
	})
}

// A label that stands at another point than the one it was made for is found.
func TestALabelAtAnotherPointIsFound(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		f := fill(t, seal.Policy{})
		forged := wal.Label{Cluster: record.ID{2}, Timeline: record.Timeline{Number: 1, Salt: 0xabcd}, Index: f.newest - 1, LogTime: record.LogTimeAt(time.Now()), Name: "two"}
		if err := wal.PutLabel(t.Context(), f.store, forged); err != nil {
			t.Fatal(err)
		}
		if said := f.verdict(); !strings.Contains(said, forged.Object()) || !strings.Contains(said, "where it was not created") {
			t.Errorf("said is %q", said)
		}
	})
}

// What is missing of several objects is told together, and what is left restores.
func TestWhatIsLeftOfARuinIsRestored(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		f := fill(t, seal.Policy{})
		victim := f.victim()
		for _, r := range f.run {
			if r.Sequence == 1 || r.Sequence >= victim.Sequence {
				f.store.Set(r.Name(), nil)
			}
		}
		said := f.verdict()
		for _, want := range []string{"segment 1 is missing", fmt.Sprintf("the cluster archived them, but segments %d to %d are missing", victim.Sequence, f.place().Sequence)} {
			if !strings.Contains(said, want) {
				t.Errorf("said is %q, want %q", said, want)
			}
		}
		f.mustRestore("a ruin", f.bases[0])
		f.mustRestore("a ruin", victim.First-1)
		for _, name := range f.store.Names() {
			if kindOf(name) == "manifest" {
				f.store.Set(name, nil)
			}
		}
		for _, u := range []recovery.Until{{Latest: true}, {Index: f.bases[1]}} {
			if _, err := f.restore(u, true); fault.Of(err) != fault.NotFound {
				t.Errorf("to %v without any backup: %v", u, err)
			}
		}
	})
}

// victim is the largest segment behind the second backup; one follows it.
func (f *filled) victim() (victim wal.Ref) {
	f.t.Helper()
	for _, r := range f.run[:len(f.run)-1] {
		if r.First > f.bases[1] && r.Size > victim.Size {
			victim = r
		}
	}
	if victim.Size == 0 {
		f.t.Fatalf("no segment lies behind the backups at %v: %v", f.bases, f.run)
	}
	return victim
}

func (f *filled) timeOf(index uint64) time.Time {
	f.t.Helper()
	i := slices.IndexFunc(f.history, func(e wal.Entry) bool { return e.Index == index })
	return f.history[i].LogTime.Time()
}
