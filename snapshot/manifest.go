package snapshot

import (
	"cmp"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/storage/seal"
	"github.com/mcpraft/mcpraft/internal/text/strictjson"
)

const (
	jsonFormat       = 1 // format version of all JSON objects
	maxManifestBytes = 4 << 20
	maxFiles         = 9999
)

// A Manifest describes one backup. It is written last and never changes.
type Manifest struct {
	ID          string       `json:"id"` // time, index and a random suffix; see compareIDs
	State       State        `json:"state"`
	Created     time.Time    `json:"created"`          // by the clock of the node that took the backup
	Creator     string       `json:"creator"`          // node and version; informational
	Reason      string       `json:"reason,omitempty"` // such as schedule, request or gap; informational
	Size        int64        `json:"size"`             // size of the state stream, in bytes
	SHA256      Hash         `json:"sha256"`           // hash of the state stream
	Cipher      string       `json:"cipher"`
	Compression string       `json:"compression"`
	Keys        []seal.KeyID `json:"keys,omitempty"` // any one of these can open the backup
	Files       []Part       `json:"files"`          // in stream order

	// RootKeys is the key file of a node that generated its own, sealed like the backup's files.
	// Anyone who can open the backup can therefore also use the secrets in it. It is never set in
	// an unencrypted backup.
	RootKeys []byte `json:"root_keys,omitempty"`
}

// A Part is one file of a backup, stored as an object in the destination.
type Part struct {
	Name   string `json:"name"`   // relative to the backup's directory
	Plain  int64  `json:"plain"`  // bytes of the state stream in this part
	Size   int64  `json:"size"`   // stored size, in bytes
	SHA256 Hash   `json:"sha256"` // hash of the stored bytes
}

// Object returns the name of the object that stores m.
func (m Manifest) Object() string { return namePrefix(m.State.Cluster, manifests) + m.ID + jsonSuffix }

// FileObject returns the name of the object that stores file i of m.
func (m Manifest) FileObject(i int) string {
	return Backups{Cluster: m.State.Cluster}.file(m.ID, m.Files[i].Name)
}

// StoredBytes returns the total size of the files in the destination.
func (m Manifest) StoredBytes() (n int64) {
	for _, f := range m.Files {
		n += f.Size
	}
	return n
}

const idTime = "20060102T150405Z"

// newID returns an ID for a backup taken at now. The random suffix prevents a collision if two
// nodes take a backup at the same time.
func newID(now time.Time, index uint64) string {
	var salt [4]byte
	rand.Read(salt[:])
	return fmt.Sprintf("%s-%d-%s", now.UTC().Format(idTime), index, hex.EncodeToString(salt[:]))
}

// parseID returns the time in a backup ID. It returns false for any ID that newID would not
// produce.
func parseID(id string) (created time.Time, ok bool) {
	parts := strings.Split(id, "-")
	if len(parts) != 3 || len(parts[2]) != 8 {
		return time.Time{}, false
	}
	created, err := time.Parse(idTime, parts[0])
	if err != nil {
		return time.Time{}, false
	}
	index, err := strconv.ParseUint(parts[1], 10, 64)
	if err != nil {
		return time.Time{}, false
	}
	salt, err := hex.DecodeString(parts[2])
	if err != nil {
		return time.Time{}, false
	}
	return created, fmt.Sprintf("%s-%d-%x", created.Format(idTime), index, salt) == id
}

// Begun returns the time at which the backup with the given ID was started, by the clock of the
// node that took it. It returns the zero time if id is malformed.
func Begun(id string) time.Time {
	created, _ := parseID(id)
	return created
}

// ValidID returns an error if id is not a valid backup ID.
func ValidID(id string) error {
	if _, ok := parseID(id); !ok {
		return fault.New(fault.Invalid, "%q is not a valid backup ID", id).WithHint("run `mcpraft backup ls` to list backup IDs, such as 20260512T140210Z-88120-5f3a90c1")
	}
	return nil
}

// Validate returns an error if m is not a valid manifest.
func (m Manifest) Validate() error {
	if err := ValidID(m.ID); err != nil {
		return err
	}
	if err := m.State.Validate(); err != nil {
		return err
	}
	if len(m.Files) == 0 || len(m.Files) > maxFiles {
		return fault.New(fault.Invalid, "backup %s has %d files, must have 1 to %d", m.ID, len(m.Files), maxFiles)
	}
	var plain int64
	for i, f := range m.Files {
		if f.Name != fileName(i) || f.Plain < 0 || f.Size < 0 || plain+f.Plain < plain {
			return fault.New(fault.Invalid, "file %d of backup %s is not valid: %+v", i+1, m.ID, f)
		}
		plain += f.Plain
	}
	if plain != m.Size {
		return fault.New(fault.Invalid, "the files of backup %s have %d bytes, expected %d", m.ID, plain, m.Size)
	}
	return nil
}

// fileName returns the name of the file at zero-based index i.
func fileName(i int) string { return fmt.Sprintf("%04d.state", i+1) }

// namePrefix returns the name prefix for one kind of a cluster's backup objects
// (docs/format/backup.md). Each kind has a separate directory, so listing backups lists only
// manifests.
func namePrefix(cluster record.ID, kind string) string {
	return "v1/" + cluster.String() + "/" + kind + "/"
}

const (
	manifests = "manifest"
	states    = "state"
	holds     = "hold"
	checks    = "verify"
)

const jsonSuffix = ".json"

// An envelope wraps every small JSON object with a hash of its body, so that corruption can be
// detected without keys.
type envelope struct {
	SHA256 Hash            `json:"sha256"`
	Body   json.RawMessage `json:"body"`
}

type body struct {
	Format int             `json:"format"`
	Value  json.RawMessage `json:"value"`
}

// encode returns the JSON encoding of v, wrapped in an envelope.
func encode(v any) ([]byte, error) {
	value, err := json.Marshal(v)
	if err != nil {
		return nil, err
	}
	inner, err := json.Marshal(body{Format: jsonFormat, Value: value})
	if err != nil {
		return nil, err
	}
	b, err := json.Marshal(envelope{SHA256: sha256.Sum256(inner), Body: inner})
	return append(b, '\n'), err
}

// decode strictly decodes the output of encode into v.
func decode(data []byte, v any) error {
	var e envelope
	if err := strictjson.DecodeBytes(data, &e); err != nil {
		return unreadable(err)
	}
	if sum := sha256.Sum256(e.Body); sum != e.SHA256 {
		return fault.New(fault.Integrity, "SHA-256 mismatch: the data was modified")
	}
	var b body
	if err := (strictjson.Rules{AllowUnknown: true}).DecodeBytes(e.Body, &b); err != nil {
		return unreadable(err)
	}
	if b.Format != jsonFormat {
		return fault.New(fault.Unsupported, "it has format %d, but this binary supports %d", b.Format, jsonFormat)
	}
	if err := strictjson.DecodeBytes(b.Value, v); err != nil {
		return unreadable(err)
	}
	return nil
}

func unreadable(err error) error {
	return fault.New(fault.Integrity, "cannot parse it: %v", err)
}

// compareIDs orders backup IDs by time, and then by index. The index is not padded, so the longer of two IDs from
// the same second is later.
func compareIDs(x, y string) int {
	timeX, _, _ := strings.Cut(x, "-")
	timeY, _, _ := strings.Cut(y, "-")
	return cmp.Or(strings.Compare(timeX, timeY), cmp.Compare(len(x), len(y)), strings.Compare(x, y))
}
