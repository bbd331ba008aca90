package snapshot

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"iter"
	"maps"
	"strconv"
	"strings"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/storage/blob"
	"github.com/mcpraft/mcpraft/internal/storage/seal"
	"github.com/mcpraft/mcpraft/internal/supervise"
)

const (
	// homesFile is among the files of a backup, so every release deletes it with the backup.
	homesFile   = "homes.list"
	homesHeader = "mcpraft homes 1"

	// homesCount is a key of State.Counts, because earlier releases reject a manifest with a new field.
	homesCount = "home_archives"
)

// A HomeArchive is the archive of a stdio server's home. A backup lists the archives that its state names, so that
// pruning needs neither the state nor a key.
type HomeArchive struct {
	Name   string // relative to the directory of the cluster's archives
	Size   int64  // of the object
	Copied record.LogTime
}

// HomeArchives is a list of archives in the order of their names. It can be read more than once.
type HomeArchives = iter.Seq2[HomeArchive, error]

// Homes returns the number of archives that the state of m names.
func (m Manifest) Homes() uint64 { return m.State.Counts[homesCount] }

// saveHomes stores the list of a backup unless it is empty, and counts its entries in m.
func (b Backups) saveHomes(ctx context.Context, m *Manifest, list HomeArchives) error {
	if list == nil {
		return nil
	}
	var count uint64
	for _, err := range list {
		if err != nil {
			return err
		}
		count++
	}
	if count == 0 {
		return nil
	}
	counts := map[string]uint64{homesCount: count}
	maps.Copy(counts, m.State.Counts)
	m.State.Counts = counts

	reader, writer := io.Pipe()
	var crew supervise.Crew
	crew.Go(func() { writer.CloseWithError(sealHomes(writer, b.context(m.ID, homesFile), list)) })
	err := b.Store.Put(ctx, b.file(m.ID, homesFile), reader, blob.Replace) // the name is new
	reader.Close()
	crew.Wait()
	return err
}

func sealHomes(out io.Writer, sealingContext string, list HomeArchives) error {
	sealed, err := seal.Policy{Compression: seal.Zstd}.NewWriter(out, sealingContext)
	if err != nil {
		return err
	}
	if err := writeHomes(sealed, list); err != nil {
		return err
	}
	return sealed.Close()
}

func writeHomes(out io.Writer, list HomeArchives) error {
	if _, err := fmt.Fprintln(out, homesHeader); err != nil {
		return err
	}
	for archive, err := range list {
		if err != nil {
			return err
		}
		if _, err := fmt.Fprintf(out, "%s %d %d\n", archive.Name, archive.Size, uint64(archive.Copied)); err != nil {
			return err
		}
	}
	return nil
}

// Homes returns the archives that the state of m names. The list ends with an Integrity error if it is damaged or
// missing.
func (b Backups) Homes(ctx context.Context, m Manifest) HomeArchives {
	return func(yield func(HomeArchive, error) bool) {
		if m.Homes() == 0 {
			return
		}
		name := b.file(m.ID, homesFile)
		watched := &blob.Watched{Store: b.Store}
		err := b.readHomes(ctx, watched, m, func(archive HomeArchive) bool { return yield(archive, nil) })
		if err == nil {
			return
		}
		if failure := watched.Failure(); failure != nil {
			yield(HomeArchive{}, failure)
			return
		}
		yield(HomeArchive{}, fault.New(fault.Integrity, "cannot read the list of homes %s: %v", name, err).
			WithHint("the backup can still be restored, but no earlier archive of a home is pruned while it exists"))
	}
}

func (b Backups) readHomes(ctx context.Context, store blob.Store, m Manifest, use func(HomeArchive) bool) error {
	body, err := store.Get(ctx, b.file(m.ID, homesFile), blob.Range{})
	if err != nil {
		return err
	}
	defer body.Close()
	plain, err := seal.Ring{}.NewReader(body, b.context(m.ID, homesFile))
	if err != nil {
		return err
	}
	return parseHomes(plain, m.Homes(), use)
}

// parseHomes calls use for each of the count entries of a list, until use returns false.
func parseHomes(in io.Reader, count uint64, use func(HomeArchive) bool) error {
	lines := bufio.NewReader(in) // its buffer limits a line
	header, err := lines.ReadSlice('\n')
	if err != nil {
		return err
	}
	if string(header) != homesHeader+"\n" {
		return fmt.Errorf("it has the unknown format %.32q", header)
	}
	for range count {
		line, err := lines.ReadSlice('\n')
		if err != nil {
			return err
		}
		archive, ok := parseHome(string(line))
		if !ok {
			return fmt.Errorf("it has the invalid line %.128q", line)
		}
		if !use(archive) {
			return nil
		}
	}
	_, err = lines.ReadByte()
	if err == nil {
		return fmt.Errorf("it has more than %d entries", count)
	}
	if err != io.EOF {
		return err
	}
	return nil
}

func parseHome(line string) (HomeArchive, bool) {
	fields := strings.Fields(line)
	if len(fields) != 3 || blob.ValidName(fields[0]) != nil {
		return HomeArchive{}, false
	}
	size, err := strconv.ParseInt(fields[1], 10, 64)
	if err != nil {
		return HomeArchive{}, false
	}
	copied, err := strconv.ParseUint(fields[2], 10, 64)
	if err != nil {
		return HomeArchive{}, false
	}
	return HomeArchive{Name: fields[0], Size: size, Copied: record.LogTime(copied)}, true
}
