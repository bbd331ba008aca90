package auditstore

import (
	"errors"
	"flag"
	"io"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/mcpraft/mcpraft/fsm/record"
)

var (
	tamperings = flag.Int("tamperings", 1000, "how many random ones are tried")
	seed       = flag.Uint64("seed", 0, "try only the tampering with this seed")
)

// A witness has two chains, each beside its copy on the other node, and what was noted of them.
type witness struct {
	dir     string
	chains  [2]Chain
	anchors [2][]record.AuditHead
	files   map[string][]byte
}

// place is where a chain is: 0 its own node, 1 the copy.
func (w *witness) place(chain, copied int) Place {
	return Place{Dir: filepath.Join(w.dir, w.chains[chain^copied].Name, w.chains[chain].Name), Copy: copied == 1}
}

func (w *witness) compare(t *testing.T, chain int) []*Report {
	t.Helper()
	reports, _, err := Compare(w.chains[chain], w.anchors[chain], w.place(chain, 0), w.place(chain, 1))
	if err != nil {
		t.Fatal(err)
	}
	return reports
}

const (
	testDays   = 3
	testBlocks = 4 // a day
)

func newWitness(t *testing.T, cluster record.ID, seed uint64) *witness {
	t.Helper()
	w := &witness{dir: t.TempDir(), chains: [2]Chain{{cluster, "n1"}, {cluster, "n2"}}, files: make(map[string][]byte)}
	r := rand.New(rand.NewPCG(seed, 0))
	for i, chain := range w.chains {
		own, err := Plain.Open(w.place(i, 0).Dir, chain)
		if err != nil {
			t.Fatal(err)
		}
		copied, err := Plain.Open(w.place(i, 1).Dir, chain)
		if err != nil {
			t.Fatal(err)
		}
		for n := range testDays * testBlocks {
			for j := range 2 + r.IntN(4) {
				row := testRow(10*n + j) // none is like another
				row.Time += int64(n/testBlocks) * 24 * 3600e6
				if err := own.Append(row); err != nil {
					t.Fatal(err)
				}
			}
			blocks, err := own.Seal()
			if err != nil || len(blocks) != 1 {
				t.Fatalf("%d blocks, %v", len(blocks), err)
			}
			if err := copied.Put(blocks[0]); err != nil {
				t.Fatal(err)
			}
			if n%5 == 4 || n == testDays*testBlocks-1 {
				w.anchors[i] = append(w.anchors[i], record.AuditHead{Chain: chain.Name, Block: blocks[0].Number, Hash: blocks[0].Hash})
			}
		}
		if err := errors.Join(own.Close(), copied.Close()); err != nil {
			t.Fatal(err)
		}
		for copied := range 2 {
			paths, err := segmentsOf(w.place(i, copied).Dir)
			if err != nil || len(paths) != testDays {
				t.Fatalf("%v, %v", paths, err)
			}
			for _, path := range paths {
				if w.files[path], err = os.ReadFile(path); err != nil {
					t.Fatal(err)
				}
			}
		}
	}
	return w
}

// restore puts all files back as they were.
func (w *witness) restore(t *testing.T) {
	t.Helper()
	for chain := range w.chains {
		for copied := range 2 {
			dir := w.place(chain, copied).Dir
			paths, err := segmentsOf(dir)
			if err != nil {
				t.Fatal(err)
			}
			for _, path := range paths {
				if _, ok := w.files[path]; !ok {
					if err := os.Remove(path); err != nil {
						t.Fatal(err)
					}
				}
			}
		}
	}
	for path, data := range w.files {
		if now, err := os.ReadFile(path); err != nil || string(now) != string(data) {
			if err := os.WriteFile(path, data, 0o600); err != nil {
				t.Fatal(err)
			}
		}
	}
}

// A segmentFile is a segment that can be taken apart.
type segmentFile struct {
	path   string
	header header
	blocks []*Block
}

func loadSegment(t *testing.T, path string) *segmentFile {
	t.Helper()
	s, err := openSegment(path)
	if err != nil {
		t.Fatal(err)
	}
	f := &segmentFile{path: path, header: s.header}
	for {
		b, err := s.next(nil)
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			t.Fatal(err)
		}
		f.blocks = append(f.blocks, b)
	}
	if err := s.close(); err != nil {
		t.Fatal(err)
	}
	return f
}

func (f *segmentFile) save(t *testing.T) {
	t.Helper()
	data := f.header.bytes()
	for _, b := range f.blocks {
		data = append(data, b.raw...)
	}
	if err := os.WriteFile(f.path, data, 0o600); err != nil {
		t.Fatal(err)
	}
}

func encodedRows(t *testing.T, b *Block) (rows [][]byte) {
	t.Helper()
	for e, err := range b.entries() {
		if err != nil {
			t.Fatal(err)
		}
		rows = append(rows, slices.Clone(e.row))
	}
	return rows
}

// alterRows changes the rows of a block at random, and says which is the first that is other than before.
func alterRows(r *rand.Rand, first uint64, rows [][]byte) (altered [][]byte, row uint64) {
	i := r.IntN(len(rows))
	switch r.IntN(4) {
	case 0: // another user
		changed, _ := parseRow(rows[i])
		changed.User = "user:https://idp.example#mallory"
		rows[i] = changed.append(nil)
	case 1: // one taken out, and those behind it moved up
		if len(rows) > 1 {
			rows = slices.Delete(rows, i, i+1)
			break
		}
		fallthrough
	case 2: // one put in
		changed, _ := parseRow(rows[i])
		changed.Action = "tools.forged"
		rows = slices.Insert(rows, i, changed.append(nil))
	default: // two changed places
		i = min(i, len(rows)-2)
		rows[i], rows[i+1] = rows[i+1], rows[i]
	}
	for n := range rows { // whoever does that sees to the numbers
		numbered, _ := parseRow(rows[n])
		numbered.Number = first + uint64(n)
		rows[n] = numbered.append(nil)
	}
	return rows, first + uint64(i)
}

// rewriteFrom gives b other rows, and writes all that follows in the segments so that it fits.
func rewriteFrom(t *testing.T, paths []string, b *Block, rows [][]byte) {
	t.Helper()
	former := Head{Number: b.Number - 1, First: b.First, Hash: b.Former}
	for n, path := range paths {
		s := loadSegment(t, path)
		if n > 0 {
			s.header.former = former
		}
		for j, old := range s.blocks {
			if old.Number < b.Number {
				continue
			}
			if old.Number > b.Number {
				rows = encodedRows(t, old)
			}
			s.blocks[j] = newBlock(former, rows)
			former = s.blocks[j].Head
		}
		s.save(t)
	}
}

// A place in the log where something must be found.
type expected struct{ chain, copied, block, row int }

// tamper does one random thing, and says where it must be found.
func (w *witness) tamper(t *testing.T, r *rand.Rand, foreign *witness) (what string, want []expected) {
	t.Helper()
	chain, copied := r.IntN(2), r.IntN(2)
	dir := w.place(chain, copied).Dir
	paths, err := segmentsOf(dir)
	if err != nil {
		t.Fatal(err)
	}
	segment := r.IntN(len(paths))
	f := loadSegment(t, paths[segment])
	i := r.IntN(len(f.blocks))
	b := f.blocks[i]
	here := func(block uint64, row uint64) []expected {
		return []expected{{chain, copied, int(block), int(row)}}
	}
	switch r.IntN(13) {
	case 0, 1:
		data := slices.Clone(w.files[f.path])
		at := r.IntN(len(data))
		data[at] ^= 1 << r.IntN(8)
		if err := os.WriteFile(f.path, data, 0o600); err != nil {
			t.Fatal(err)
		}
		end := f.header.length()
		for _, b := range f.blocks {
			if end += len(b.raw); at < end {
				return "a bit", here(b.Number, 0)
			}
		}
	case 2:
		rows, row := alterRows(r, b.First, encodedRows(t, b))
		forged := newBlock(Head{Number: b.Number - 1, First: b.First, Hash: b.Former}, rows)
		forged.Hash = b.Hash // as if nothing had happened
		var plain []byte
		for _, row := range rows {
			plain = entry{row: row}.append(plain)
		}
		forged.pack(plain)
		f.blocks[i] = forged
		f.save(t)
		return "a row", here(b.Number, row)
	case 3:
		rows, row := alterRows(r, b.First, encodedRows(t, b))
		f.blocks[i] = newBlock(Head{Number: b.Number - 1, First: b.First, Hash: b.Former}, rows)
		f.save(t)
		return "a block with its hash", here(b.Number, row)
	case 4: // all that follows, too
		rows, row := alterRows(r, b.First, encodedRows(t, b))
		rewriteFrom(t, paths[segment:], b, rows)
		return "everything from a row on", here(b.Number, row)
	case 12: // in both places: only what was noted tells
		rows, _ := alterRows(r, b.First, encodedRows(t, b))
		for c := range 2 {
			paths, err := segmentsOf(w.place(chain, c).Dir)
			if err != nil {
				t.Fatal(err)
			}
			rewriteFrom(t, paths[segment:], b, rows)
		}
		for _, a := range w.anchors[chain] {
			if a.Block >= b.Number {
				return "everything from a row on, and the copy", []expected{{chain, 0, int(a.Block), 0}, {chain, 1, int(a.Block), 0}}
			}
		}
	case 5:
		f.blocks = slices.Delete(f.blocks, i, i+1)
		f.save(t)
		if segment == len(paths)-1 && i == len(f.blocks) {
			copied = 0 // a copy may end earlier: the tail is taken from both
			for c := range 2 {
				s := loadSegment(t, filepath.Join(w.place(chain, c).Dir, filepath.Base(f.path)))
				s.blocks = s.blocks[:i]
				s.save(t)
			}
		}
		return "a block taken out", here(b.Number, 0)
	case 6:
		j := (i + 1 + r.IntN(len(f.blocks)-1)) % len(f.blocks)
		f.blocks[i], f.blocks[j] = f.blocks[j], f.blocks[i]
		f.save(t)
		return "order", here(min(b.Number, f.blocks[i].Number), 0)
	case 7:
		if segment == 0 || segment == len(paths)-1 {
			copied = 0 // a copy may begin later, and end earlier
			f.path = filepath.Join(w.place(chain, 0).Dir, filepath.Base(f.path))
		}
		if err := os.Remove(f.path); err != nil {
			t.Fatal(err)
		}
		return "a segment taken out", here(f.blocks[0].Number, 0)
	case 8: // the tail, in the middle of a block or behind one; its own node cannot have less than a copy
		copied = 0
		path := filepath.Join(w.place(chain, 0).Dir, filepath.Base(paths[len(paths)-1]))
		data := w.files[path]
		at := f.header.length() + r.IntN(len(data)-f.header.length())
		if err := os.WriteFile(path, data[:at], 0o600); err != nil {
			t.Fatal(err)
		}
		end := f.header.length()
		for _, b := range loadSegmentOf(t, data).blocks {
			if end += len(b.raw); at < end {
				return "the tail", here(b.Number, 0)
			}
		}
	case 9: // one segment under the name of another
		other := paths[(segment+1)%len(paths)]
		if err := errors.Join(os.WriteFile(f.path, w.files[other], 0o600), os.WriteFile(other, w.files[f.path], 0o600)); err != nil {
			t.Fatal(err)
		}
		return "names of segments", here(min(f.blocks[0].Number, loadSegment(t, f.path).blocks[0].Number), 0)
	case 10: // what a node has as its own chain and as its copy
		other := w.place(chain^1, copied^1).Dir
		for _, path := range paths {
			second := filepath.Join(other, filepath.Base(path))
			if err := errors.Join(os.WriteFile(path, w.files[second], 0o600), os.WriteFile(second, w.files[path], 0o600)); err != nil {
				t.Fatal(err)
			}
		}
		return "swapped nodes", []expected{{chain, copied, 1, 0}, {chain ^ 1, copied ^ 1, 1, 0}}
	default:
		path := filepath.Join(foreign.place(chain, copied).Dir, filepath.Base(f.path))
		if err := os.WriteFile(f.path, foreign.files[path], 0o600); err != nil {
			t.Fatal(err)
		}
		return "a segment of another cluster", here(f.blocks[0].Number, 0)
	}
	t.Fatal("nothing was done")
	return "", nil
}

func loadSegmentOf(t *testing.T, data []byte) *segmentFile {
	t.Helper()
	path := filepath.Join(t.TempDir(), "segment")
	if err := os.WriteFile(path, data, 0o600); err != nil {
		t.Fatal(err)
	}
	return loadSegment(t, path)
}

// Whatever somebody does to the files of a node, it is found where it was done, and nowhere else.
func TestEveryTamperingIsFoundInItsPlace(t *testing.T) {
	w, foreign := newWitness(t, record.ID{1}, 1), newWitness(t, record.ID{2}, 1)
	for chain := range w.chains {
		for _, r := range w.compare(t, chain) {
			if len(r.Findings) > 0 || r.Blocks != testDays*testBlocks {
				t.Fatalf("untouched: %+v", r)
			}
		}
	}
	done := make(map[string]int)
	count := uint64(*tamperings)
	if testing.Short() {
		count /= 5
	}
	for n := range count {
		if *seed != 0 {
			n = *seed - 1
		}
		what, want := w.tamper(t, rand.New(rand.NewPCG(n+1, 19)), foreign)
		done[what]++
		var found [2][]*Report
		for chain := range w.chains {
			found[chain] = w.compare(t, chain)
		}
		touched := make(map[[2]int]bool)
		for _, e := range want {
			touched[[2]int{e.chain, e.copied}] = true
			if !slices.ContainsFunc(found[e.chain][e.copied].Findings, func(f Finding) bool {
				return f.Block == uint64(e.block) && (e.row == 0 || f.Row == uint64(e.row))
			}) {
				t.Errorf("%s: block %d, row %d is not among %+v", what, e.block, e.row, found[e.chain][e.copied].Findings)
			}
		}
		for chain := range w.chains {
			for copied, r := range found[chain] {
				if !touched[[2]int{chain, copied}] && len(r.Findings) > 0 {
					t.Errorf("%s: %+v was found in %v, where nothing was altered", what, r.Findings, w.place(chain, copied))
				}
			}
		}
		if t.Failed() {
			t.Fatalf("again: go test ./server/observability/auditstore -run %s -seed %d", t.Name(), n+1)
		}
		if *seed != 0 {
			break
		}
		w.restore(t)
	}
	t.Log(done)
	if *seed == 0 && len(done) < 12 {
		t.Errorf("only %v were tried", slices.Sorted(maps.Keys(done)))
	}
}
