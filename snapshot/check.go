package snapshot

import (
	"cmp"
	"context"
	"errors"
	"io"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/storage/blob"
)

// A Level is how thoroughly a backup is checked. Each level includes the previous ones.
type Level string

const (
	LevelFiles  Level = "files"  // every object exists and has the expected size
	LevelDecode Level = "decode" // the data also decrypts, decompresses and matches its hash, and every record decodes
	LevelDrill  Level = "drill"  // the backup also restores into a scratch machine with the recorded digest
)

// ParseLevel parses the name of a Level.
func ParseLevel(name string) (Level, error) {
	switch l := Level(name); l {
	case LevelFiles, LevelDecode, LevelDrill:
		return l, nil
	}
	return "", fault.New(fault.Invalid, "unknown verification level %q", name).WithHint("use files, decode or drill")
}

// A Check is the result of a completed verification. A verification that cannot complete, because
// the destination is unreachable or a key is missing, produces no Check.
type Check struct {
	Backup  string    `json:"backup"` // backup ID; set when the check is written
	Level   Level     `json:"level"`
	At      time.Time `json:"at"`
	TookMS  int64     `json:"took_ms"`
	Bytes   int64     `json:"bytes"`             // bytes of state read
	Problem string    `json:"problem,omitempty"` // "" if the check passed

	// The archives of homes have no effect on whether a backup is good, so these counts are not stored.
	Homes          int `json:"-"` // that passed
	DiscardedHomes int `json:"-"` // whose archives a discard has deleted
}

// Passed reports whether the check found no problem.
func (c Check) Passed() bool { return c.Problem == "" }

// Took returns the duration of the check. For a drill, it is a lower bound on the restore time.
func (c Check) Took() time.Duration { return time.Duration(c.TookMS) * time.Millisecond }

// Verify checks a backup at LevelFiles or LevelDecode. At LevelDecode it passes the state to
// decode, if not nil, which should read all of it and return an error if it does not decode.
// Corruption is reported both in the Check and as an Integrity error. For any other error the Check
// is nil.
func (b Backups) Verify(ctx context.Context, m Manifest, level Level, decode func(io.Reader) error) (*Check, error) {
	begin := time.Now()
	read, err := b.verify(ctx, m, level, decode)
	err = cmp.Or(ReadFailure(err), err)
	if err != nil && fault.Of(err) != fault.Integrity {
		return nil, err
	}
	c := &Check{Level: level, At: begin.UTC().Truncate(time.Second), TookMS: time.Since(begin).Milliseconds(), Bytes: read}
	if err != nil {
		c.Problem = err.Error()
	}
	return c, err
}

func (b Backups) verify(ctx context.Context, m Manifest, level Level, decode func(io.Reader) error) (read int64, err error) {
	if level != LevelFiles && level != LevelDecode {
		return 0, fault.New(fault.Invalid, "verification level %q is not supported here for a backup", level)
	}
	if err := b.verifyFiles(ctx, m); err != nil || level == LevelFiles {
		return 0, err
	}
	state, err := b.Open(ctx, m)
	if err != nil {
		return 0, err
	}
	defer state.Close()
	counted := &countingReader{r: state}
	if decode != nil {
		if err := decode(counted); err != nil {
			return counted.n, err
		}
	}
	_, err = io.Copy(io.Discard, counted) // the hash is checked at EOF
	return counted.n, err
}

// verifyFiles checks that every file exists and has the expected size.
func (b Backups) verifyFiles(ctx context.Context, m Manifest) error {
	for _, f := range m.Files {
		info, err := b.Store.Stat(ctx, b.file(m.ID, f.Name))
		if fault.Of(err) == fault.NotFound {
			return b.missing(m.ID, f)
		}
		if err != nil {
			return err
		}
		if info.Size != f.Size {
			return b.damaged(m.ID, f, fault.New(fault.Integrity, "it has %d bytes, but the manifest lists %d", info.Size, f.Size))
		}
	}
	return nil
}

// Note stores the result of a check with its backup, replacing any earlier result.
func (b Backups) Note(ctx context.Context, id string, c Check) error {
	if err := ValidID(id); err != nil {
		return err
	}
	c.Backup = id
	return b.put(ctx, b.object(checks, id), c, blob.Replace)
}

// logCheck is used in place of a backup ID for the check of the log archive.
const logCheck = "log"

// NoteLog stores the result of checking the log archive, replacing any earlier result.
func (b Backups) NoteLog(ctx context.Context, c Check) error {
	c.Backup = logCheck
	return b.put(ctx, b.object(checks, logCheck), c, blob.Replace)
}

// LogCheck returns the result that NoteLog stored, or nil if none exists. It returns an Integrity
// error if the result is corrupt.
func (b Backups) LogCheck(ctx context.Context) (*Check, error) {
	c, spoilt, err := optional(ctx, b, checks, logCheck, func(c Check) string { return c.Backup })
	return c, errors.Join(spoilt, err)
}

type countingReader struct {
	r io.Reader
	n int64
}

func (c *countingReader) Read(p []byte) (int, error) {
	n, err := c.r.Read(p)
	c.n += int64(n)
	return n, err
}
