package detect

import (
	"bytes"
	"fmt"
	"io/fs"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"unicode/utf8"
)

// TestOrdinaryContent counts the matches in content that should have few. To run it, set
// MCPRAFT_ORDINARY_CONTENT to a list of files and directories, separated like PATH. It reads the
// UTF-8 files of up to 16 MiB outside testdata directories. Set MCPRAFT_SHOW_MATCHES to list each match.
func TestOrdinaryContent(t *testing.T) {
	roots := filepath.SplitList(os.Getenv("MCPRAFT_ORDINARY_CONTENT"))
	if len(roots) == 0 {
		t.Skip("MCPRAFT_ORDINARY_CONTENT is not set")
	}
	set := newSet(t, Names)
	measure := func(name string, texts [][]byte) {
		size, matches, affected := 0, map[string]int{}, map[string]int{}
		for _, text := range texts {
			spans, err := set.Scan().Find(text)
			if err != nil {
				t.Errorf("%s: %v", name, err)
			}
			labels := map[string]bool{}
			for _, span := range spans {
				matches[span.Label]++
				labels[span.Label] = true
				if os.Getenv("MCPRAFT_SHOW_MATCHES") != "" {
					t.Logf("match %s %.80q", span.Label, text[span.Start:span.End])
				}
			}
			for label := range labels {
				affected[label]++
			}
			size += len(text)
		}
		t.Logf("%s: %d texts, %.1f MB", name, len(texts), float64(size)/1e6)
		for _, label := range slices.Sorted(maps.Keys(matches)) {
			t.Logf("  %s: %d matches in %d texts", label, matches[label], affected[label])
		}
	}
	for _, root := range roots {
		var texts [][]byte
		err := filepath.WalkDir(root, func(path string, entry fs.DirEntry, err error) error {
			switch {
			case err != nil:
				return err
			case entry.Name() == "testdata":
				return fs.SkipDir
			case !entry.Type().IsRegular():
				return nil
			}
			text, err := os.ReadFile(path)
			if len(text) <= 16<<20 && utf8.Valid(text) && bytes.IndexByte(text, 0) < 0 {
				texts = append(texts, text)
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
		measure(root, texts)
	}

	g := rand.New(rand.NewPCG(1, 2))
	for _, kind := range []struct {
		name string
		id   func() any
	}{
		{"63-bit IDs", func() any { return g.Int64() }},
		{"12-digit IDs", func() any { return 1e11 + g.Int64N(9e11) }},
		{"16-digit IDs", func() any { return 1e15 + g.Int64N(9e15) }},
		{"times in milliseconds", func() any { return 1.6e12 + g.Int64N(0.2e12) }},
		{"UUIDs", func() any {
			return fmt.Sprintf(`"%08x-%04x-4%03x-a%03x-%012x"`, g.Uint32(), g.IntN(1<<16), g.IntN(1<<12), g.IntN(1<<12), g.Int64N(1<<48))
		}},
	} {
		texts := make([][]byte, 1000)
		for i := range texts {
			for range 100 {
				texts[i] = fmt.Appendf(texts[i], "{\"id\":%v}\n", kind.id())
			}
		}
		measure("lists of 100 "+kind.name, texts)
	}
}
