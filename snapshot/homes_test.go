package snapshot

import (
	"bytes"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/internal/storage/blob/blobtest"
)

var goldenHomes = []HomeArchive{
	{Name: "notes/5f3a90c15f3a90c15f3a90c1/116557987184640000-00112233445566778899aabbccddeeff.home", Size: 4096, Copied: 116557987250176000},
	{Name: "wiki/shared/0-ffeeddccbbaa99887766554433221100.home", Size: 512, Copied: 116557987315712000},
}

func listOf(archives []HomeArchive) HomeArchives {
	return func(yield func(HomeArchive, error) bool) {
		for _, archive := range archives {
			if !yield(archive, nil) {
				return
			}
		}
	}
}

func parseAllHomes(data []byte, count uint64) (archives []HomeArchive, err error) {
	err = parseHomes(bytes.NewReader(data), count, func(archive HomeArchive) bool {
		archives = append(archives, archive)
		return true
	})
	return archives, err
}

func TestListOfHomesMatchesItsGoldenFile(t *testing.T) {
	want, err := os.ReadFile("testdata/golden/homes.list")
	if err != nil {
		t.Fatal(err)
	}
	var written bytes.Buffer
	if err := writeHomes(&written, listOf(goldenHomes)); err != nil || !bytes.Equal(written.Bytes(), want) {
		t.Errorf("wrote %q, %v", written.Bytes(), err)
	}
	if got, err := parseAllHomes(want, 2); err != nil || !slices.Equal(got, goldenHomes) {
		t.Errorf("read %+v, %v", got, err)
	}
	for _, count := range []uint64{1, 3} {
		if _, err := parseAllHomes(want, count); err == nil {
			t.Errorf("the list passed with %d entries", count)
		}
	}
}

func TestListOfHomesNeedsNoKeyAndIsDeletedWithItsBackup(t *testing.T) {
	store := blobtest.NewMemory()
	b := newBackups(store, sealedPolicy(t))
	m, err := b.Save(t.Context(), testState(1), strings.NewReader("state"), Origin{Homes: listOf(goldenHomes)})
	if err != nil {
		t.Fatal(err)
	}
	var got []HomeArchive
	for archive, err := range (Backups{Store: store, Cluster: b.Cluster}).Homes(t.Context(), list(t, b)[0].Manifest) {
		if err != nil {
			t.Fatal(err)
		}
		got = append(got, archive)
	}
	if !slices.Equal(got, goldenHomes) {
		t.Errorf("read %+v", got)
	}
	if err := b.remove(t.Context(), m.ID); err != nil || len(store.Names()) > 0 {
		t.Errorf("%q remain, %v", store.Names(), err)
	}
}

func FuzzParseHomes(f *testing.F) {
	f.Add([]byte(homesHeader+"\na/b/0-1.home 2 3\n"), uint64(1))
	f.Fuzz(func(t *testing.T, data []byte, count uint64) {
		archives, err := parseAllHomes(data, count)
		if err != nil {
			return
		}
		var written bytes.Buffer
		if err := writeHomes(&written, listOf(archives)); err != nil {
			t.Fatal(err)
		}
		if again, err := parseAllHomes(written.Bytes(), count); err != nil || !slices.Equal(again, archives) {
			t.Errorf("%+v became %+v, %v", archives, again, err)
		}
	})
}
