package fsm

import (
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"os"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/storage/durable"
)

// A Machine's directory holds Pebble databases in subdirectories named db-NNNNNN, and a file
// CURRENT that names the active one. A restore builds the next database alongside it and then
// replaces CURRENT with a rename, so a crash leaves either the complete old state or the complete
// new state. Open removes any database that CURRENT does not name as a leftover of such a crash.
//
// db-000001 is the empty database that Open creates, and CURRENT names it before it exists. Every
// other database is complete before CURRENT names it, so if it is missing, the disk has lost it.

const (
	pointerName = "CURRENT"
	pointerTemp = pointerName + durable.TempSuffix
	dbPrefix    = "db-"
	firstDB     = 1
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

func dbName(number uint64) string { return fmt.Sprintf("%s%06d", dbPrefix, number) }

// readPointer returns the number of the current database, or 0 if there is no state.
func readPointer(fs vfs.FS, dir string) (uint64, error) {
	f, err := fs.Open(fs.PathJoin(dir, pointerName))
	if isNotExist(err) {
		return 0, checkNoOrphans(fs, dir)
	}
	if err != nil {
		return 0, err
	}
	defer f.Close()
	data, err := io.ReadAll(io.LimitReader(f, 64))
	if err != nil {
		return 0, err
	}
	return parsePointer(data)
}

// checkNoOrphans returns an error if dir, which has no CURRENT file, contains a database.
func checkNoOrphans(fs vfs.FS, dir string) error {
	names, err := fs.List(dir)
	if isNotExist(err) {
		return nil
	}
	if err != nil {
		return err
	}
	for _, name := range names {
		if strings.HasPrefix(name, dbPrefix) {
			return fault.New(fault.Integrity, "%s contains %s, but the file %s that marks it as valid is missing", dir, name, pointerName).
				WithHint("a file is missing from the disk: re-seed this node from its peers, or restore a backup")
		}
	}
	return nil
}

// formatPointer returns the contents of CURRENT: one line with the database name and the CRC32C of
// that name in hexadecimal.
func formatPointer(number uint64) []byte {
	name := dbName(number)
	return fmt.Appendf(nil, "%s %08x\n", name, crc32.Checksum([]byte(name), castagnoli))
}

func parsePointer(data []byte) (uint64, error) {
	var number uint64
	if _, err := fmt.Sscanf(string(data), dbPrefix+"%d ", &number); err == nil && number > 0 &&
		string(formatPointer(number)) == string(data) {
		return number, nil
	}
	return 0, fault.New(fault.Integrity, "%s contains the invalid value %q", pointerName, data).
		WithHint("a file on the disk is damaged: re-seed this node from its peers, or restore a backup")
}

// writePointer durably makes the database with the given number the current one.
func writePointer(fs vfs.FS, dir string, number uint64) error {
	return durable.ReplaceIn(fs, fs.PathJoin(dir, pointerName), formatPointer(number), nil)
}

// removeStale removes files left by earlier restores.
func removeStale(fs vfs.FS, dir string, current uint64) error {
	names, err := fs.List(dir)
	if err != nil {
		return err
	}
	for _, name := range names {
		stale := strings.HasPrefix(name, dbPrefix) && name != dbName(current) || name == pointerTemp
		if !stale {
			continue
		}
		if err := fs.RemoveAll(fs.PathJoin(dir, name)); err != nil {
			return err
		}
	}
	return nil
}

func isNotExist(err error) bool { return errors.Is(err, os.ErrNotExist) }
