package bundle

import (
	"archive/tar"
	"bytes"
	"flag"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"
)

var rewrite = flag.Bool("rewrite", false, "rewrite the golden files")

var sample = Files{Config: []byte("node: {name: n1}\n"), Token: []byte("token\n"), "corp.secret": {}}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func wantError(t *testing.T, err error, text string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		t.Errorf("got %v, want an error with %q", err, text)
	}
}

func encoded(t testing.TB, f Files) []byte {
	data, err := f.Encode()
	must(t, err)
	return data
}

func TestGoldenBundle(t *testing.T) {
	const file = "testdata/v1.tar"
	if *rewrite {
		must(t, os.WriteFile(file, encoded(t, sample), 0o644))
	}
	golden, err := os.ReadFile(file)
	must(t, err)
	files, err := Decode(bytes.NewReader(golden))
	if err != nil || !maps.EqualFunc(files, sample, bytes.Equal) || !bytes.Equal(golden, encoded(t, sample)) {
		t.Errorf("the format has changed: %q, %v", files, err)
	}
}

func TestDecodeRejectsInvalidBundles(t *testing.T) {
	valid := encoded(t, sample)
	with := func(h tar.Header) []byte {
		out := bytes.NewBuffer(slices.Clone(valid[:len(valid)-1024]))
		must(t, tar.NewWriter(out).WriteHeader(&h))
		return out.Bytes()
	}
	for want, data := range map[string][]byte{
		"must be a tar archive":         nil,
		"is missing":                    valid[:len(valid)-2048],
		"was changed":                   bytes.Replace(valid, []byte("n1"), []byte("n2"), 1),
		"unknown format":                bytes.Replace(valid, []byte("bundle 1"), []byte("bundle 2"), 1),
		`unexpected file "ca.key"`:      with(tar.Header{Name: "ca.key"}),
		`unexpected file "../a.secret"`: with(tar.Header{Name: "../a.secret"}),
		`unexpected file "corp.secret"`: with(tar.Header{Name: "corp.secret"}),
		"must be a regular file":        with(tar.Header{Name: Keys, Typeflag: tar.TypeSymlink, Linkname: Token}),
		"at most 1 MiB":                 with(tar.Header{Name: Keys, Size: MaxFileBytes + 1}),
	} {
		_, err := Decode(bytes.NewReader(data))
		wantError(t, err, want)
	}
}

func FuzzDecode(f *testing.F) {
	f.Add(encoded(f, sample))
	f.Fuzz(func(t *testing.T, data []byte) {
		files, err := Decode(bytes.NewReader(data))
		if err != nil {
			return
		}
		again, err := Decode(bytes.NewReader(encoded(t, files)))
		if err != nil || !maps.EqualFunc(files, again, bytes.Equal) || strings.Contains(strings.Join(files.names(), ""), "/") {
			t.Errorf("%q became %q, %v", files, again, err)
		}
	})
}
