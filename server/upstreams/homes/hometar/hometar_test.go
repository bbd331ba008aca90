package hometar

import (
	"archive/tar"
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"flag"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/upstreams/process/confine"
)

var rewrite = flag.Bool("rewrite", false, "write the golden files")

var anySize = Size{Bytes: MaxBytes, Files: MaxFiles}

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// scratch returns a directory that can get read-only subdirectories.
func scratch(t testing.TB) string {
	dir := t.TempDir()
	t.Cleanup(func() { check(t, confine.RemoveAll(dir)) })
	return dir
}

// sample creates a home with every kind of entry.
func sample(t testing.TB) Dirs {
	base := scratch(t)
	dirs := Dirs{Home: base + "/home", Cache: base + "/cache"}
	for _, dir := range []string{"home/notes/empty", "home/sealed", "cache"} {
		check(t, os.MkdirAll(filepath.Join(base, dir), 0o700))
	}
	files := map[string]fs.FileMode{
		"home/notes/milk.md": 0o640, "home/run": 0o755, "home/sealed/key": 0o400, "cache/data.json": 0o600,
		"home/<b>\"é\n" + strings.Repeat("x", 200): 0o600,
	}
	for name, mode := range files {
		check(t, os.WriteFile(filepath.Join(base, name), []byte(name), 0o600))
		check(t, os.Chmod(filepath.Join(base, name), mode))
	}
	check(t, os.Symlink("notes/milk.md", dirs.Home+"/latest"))
	check(t, os.Symlink("/etc", dirs.Home+"/outside"))
	check(t, filepath.WalkDir(base, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.Type() == fs.ModeSymlink {
			return err
		}
		return os.Chtimes(path, time.Time{}, time.Unix(1_700_000_000, 123_456_789))
	}))
	check(t, os.Chmod(dirs.Home+"/sealed", 0o500))
	return dirs
}

// describe lists everything that a stream preserves.
func describe(t testing.TB, dirs Dirs) []string {
	var lines []string
	for _, dir := range []string{dirs.Home, dirs.Cache} {
		check(t, filepath.Walk(dir, func(path string, info fs.FileInfo, err error) error {
			if err != nil {
				return err
			}
			name := strings.TrimPrefix(path, filepath.Dir(dir))
			if target, err := os.Readlink(path); err == nil {
				lines = append(lines, name+" -> "+target)
				return nil
			}
			contents, _ := os.ReadFile(path)
			lines = append(lines, fmt.Sprintf("%q %v %d %x", name, info.Mode(), info.ModTime().UnixNano(), sha256.Sum256(contents)))
			return nil
		}))
	}
	return lines
}

func streamOf(t testing.TB, dirs Dirs) ([]byte, Summary) {
	var stream bytes.Buffer
	summary, err := Write(t.Context(), &stream, dirs)
	check(t, err)
	return stream.Bytes(), summary
}

func TestExtractReturnsTheHome(t *testing.T) {
	dirs := sample(t)
	check(t, os.WriteFile(dirs.Home+"/large", bytes.Repeat([]byte("0123456789"), syncBytes/9), 0o600))
	for i := range 2*listBatch + 1 {
		check(t, os.WriteFile(fmt.Sprint(dirs.Cache, "/", i), nil, 0o600))
	}
	_ = os.WriteFile(dirs.Home+"/latin-\xe9", nil, 0o600) // macOS rejects the name
	stream, summary := streamOf(t, dirs)
	check(t, Verify(t.Context(), bytes.NewReader(stream), summary.Size))
	copied, err := Extract(t.Context(), bytes.NewReader(stream), scratch(t), summary.Size)
	check(t, err)
	if got, want := describe(t, copied), describe(t, dirs); !slices.Equal(got, want) {
		t.Errorf("got %q\nwant %q", got, want)
	}
}

func TestGoldenStreamOpens(t *testing.T) {
	const golden = "testdata/home-1.tar"
	dirs := sample(t)
	if *rewrite {
		stream, _ := streamOf(t, dirs)
		check(t, os.WriteFile(golden, stream, 0o600))
	}
	stream, err := os.ReadFile(golden)
	check(t, err)
	copied, err := Extract(t.Context(), bytes.NewReader(stream), scratch(t), anySize)
	check(t, err)
	if got, want := describe(t, copied), describe(t, dirs); !slices.Equal(got, want) {
		t.Errorf("got %q\nwant %q", got, want)
	}
}

func TestWriteSkipsPipesAndReadsFilesWithoutPermissions(t *testing.T) {
	home := scratch(t)
	check(t, syscall.Mkfifo(home+"/pipe", 0o600))
	check(t, os.Mkdir(home+"/closed", 0o700))
	check(t, os.WriteFile(home+"/closed/file", []byte("diary"), 0))
	check(t, os.Chmod(home+"/closed", 0))
	stream, summary := streamOf(t, Dirs{Home: home})
	if summary.Size != (Size{Bytes: 5, Files: 3}) || !bytes.Contains(stream, []byte("diary")) {
		t.Errorf("size = %+v", summary.Size)
	}
	info, err := os.Stat(home + "/closed")
	if err != nil || info.Mode().Perm() != 0 {
		t.Errorf("the directory has changed: %v, %v", info, err)
	}
}

func TestFingerprintFollowsChanges(t *testing.T) {
	for name, change := range map[string]func(home string) error{
		"write":  func(home string) error { return os.WriteFile(home+"/run", []byte("HOME/RUN"), 0o600) },
		"rename": func(home string) error { return os.Rename(home+"/notes", home+"/diary") },
		"delete": func(home string) error { return os.Remove(home + "/notes/empty") },
		"mode":   func(home string) error { return os.Chmod(home+"/notes", 0o750) },
	} {
		dirs := sample(t)
		_, before := streamOf(t, dirs)
		check(t, os.WriteFile(dirs.Home+"/journal", nil, 0o600))
		check(t, os.Remove(dirs.Home+"/journal"))
		same, err := Survey(t.Context(), dirs)
		check(t, err)
		check(t, change(dirs.Home))
		after, err := Survey(t.Context(), dirs)
		check(t, err)
		if same != before || after.Fingerprint() == before.Fingerprint() {
			t.Errorf("%s: before %v, unchanged %v, after %v", name, before, same, after)
		}
	}
}

func TestSurveyRejectsAHomePastALimit(t *testing.T) {
	large := scratch(t)
	check(t, os.WriteFile(large+"/sparse", nil, 0o600))
	check(t, os.Truncate(large+"/sparse", MaxBytes+1))
	deep := scratch(t)
	check(t, os.MkdirAll(deep+strings.Repeat("/d", maxDepth), 0o700))
	for home, want := range map[string]string{large: "32 GiB", deep: "128 levels"} {
		_, err := Survey(t.Context(), Dirs{Home: home})
		if fault.Of(err) != fault.TooLarge || !strings.Contains(err.Error(), want) {
			t.Errorf("error = %v, want %s", err, want)
		}
	}
	check(t, os.Remove(deep+strings.Repeat("/d", maxDepth)))
	stream, summary := streamOf(t, Dirs{Home: deep})
	_, err := Extract(t.Context(), bytes.NewReader(stream), scratch(t), summary.Size)
	check(t, err)
}

func TestDamageIsDetected(t *testing.T) {
	stream, summary := streamOf(t, sample(t))
	verify := func(stream []byte, limit Size) error { return Verify(t.Context(), bytes.NewReader(stream), limit) }
	for end := 0; end < len(stream)-3*512; end += 256 {
		if fault.Of(verify(stream[:end], anySize)) != fault.Integrity {
			t.Errorf("a stream of %d bytes is accepted", end)
		}
	}
	changed := bytes.Clone(stream)
	changed[bytes.LastIndex(changed, []byte("home/run"))] = 'H'
	for _, damaged := range [][]byte{changed, append(bytes.Clone(stream), make([]byte, 512)...)} {
		if err := verify(damaged, anySize); fault.Of(err) != fault.Integrity {
			t.Errorf("error = %v", err)
		}
	}
	for _, limit := range []Size{{summary.Bytes - 1, summary.Files}, {summary.Bytes, summary.Files - 1}} {
		if err := verify(stream, limit); fault.Of(err) != fault.TooLarge {
			t.Errorf("with %+v, error = %v", limit, err)
		}
	}
}

// forge returns a stream with a correct checksum, whose home has the given empty entries.
func forge(t testing.TB, entries ...tar.Header) []byte {
	var stream bytes.Buffer
	w := writer{archive: tar.NewWriter(&stream), sum: sha256.New()}
	check(t, w.writeText(versionName, ""))
	for _, header := range append([]tar.Header{{Typeflag: tar.TypeDir, Name: homeName}}, entries...) {
		header.ModTime = time.Unix(1, 0)
		hashHeader(w.sum, &header)
		check(t, w.archive.WriteHeader(&header))
	}
	check(t, w.writeText(checksumName, hex.EncodeToString(w.sum.Sum(nil))))
	check(t, w.archive.Close())
	return stream.Bytes()
}

func hostileStreams(t testing.TB) [][]byte {
	file := func(name string) tar.Header { return tar.Header{Typeflag: tar.TypeReg, Name: name} }
	link := tar.Header{Typeflag: tar.TypeSymlink, Name: "home/link", Linkname: "../.."}
	return [][]byte{
		forge(t, file("../escaped")),
		forge(t, file("home/../../escaped")),
		forge(t, file("/home/escaped")),
		forge(t, file("escaped")),
		forge(t, link, file("home/link/escaped")),
		forge(t, link, file("home/link")),
		forge(t, link, tar.Header{Typeflag: tar.TypeDir, Name: "home/link"}),
		forge(t, tar.Header{Typeflag: tar.TypeSymlink, Name: cacheName, Linkname: ".."}),
		forge(t, tar.Header{Typeflag: tar.TypeLink, Name: "home/hard", Linkname: "../outside"}),
		forge(t, tar.Header{Typeflag: tar.TypeChar, Name: "home/device"}),
	}
}

// extractInside extracts a stream, and fails the test if anything appears next to its directory.
func extractInside(t *testing.T, stream io.Reader) error {
	base := scratch(t)
	check(t, os.Mkdir(base+"/staging", 0o700))
	_, err := Extract(t.Context(), stream, base+"/staging", Size{Bytes: 1 << 20, Files: 100})
	if entries, _ := os.ReadDir(base); len(entries) != 1 {
		t.Errorf("the stream has created %v", entries)
	}
	return err
}

func TestExtractRejectsEntriesOutsideTheHome(t *testing.T) {
	check(t, extractInside(t, bytes.NewReader(forge(t))))
	for i, stream := range hostileStreams(t) {
		if extractInside(t, bytes.NewReader(stream)) == nil {
			t.Errorf("stream %d is accepted", i)
		}
	}
}

func TestExtractDropsTheSetuidBit(t *testing.T) {
	stream := forge(t, tar.Header{Typeflag: tar.TypeReg, Name: "home/tool", Mode: 0o4755})
	dirs, err := Extract(t.Context(), bytes.NewReader(stream), scratch(t), anySize)
	check(t, err)
	info, err := os.Stat(dirs.Home + "/tool")
	if err != nil || info.Mode() != 0o755 {
		t.Errorf("mode = %v, %v", info, err)
	}
}

func FuzzExtract(f *testing.F) {
	stream, _ := streamOf(f, sample(f))
	for _, seed := range append(hostileStreams(f), stream) {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, stream []byte) {
		if extractInside(t, bytes.NewReader(stream)) == nil {
			check(t, Verify(t.Context(), bytes.NewReader(stream), anySize))
		}
	})
}
