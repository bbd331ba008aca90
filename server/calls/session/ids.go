package session

import (
	"crypto/rand"
	"encoding/base32"
	"encoding/base64"
	"encoding/binary"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

// Keys authenticates the IDs that are given to clients. The cluster's key ring implements it. A MAC
// from one node verifies on any node that has applied the key.
type Keys interface {
	MAC(purpose string, parts ...[]byte) []byte
	Verify(purpose string, mac []byte, parts ...[]byte) bool
}

// A Sealer encrypts upstream session IDs for storage in the replicated state. The cluster's key
// ring implements it.
type Sealer interface {
	Seal(purpose string, aad, plain []byte) ([]byte, error)
	Open(purpose string, aad, sealed []byte) ([]byte, error)
}

// Key purposes and ID format versions (docs/format/ids.md).
const (
	purposeSession    = "session id"
	purposeToken      = "stream id"
	purposeAttachment = record.PurposeUpstreamSession
	idVersion         = 1
	homeIDVersion     = 2 // for IDs of single-node sessions
)

const (
	recordIDLen  = 26 // 16 bytes in base32
	homeLen      = 14 // length of the suffix on a single-node record ID
	sessionHead  = 1 + 4 + 4 + 8
	maxMAC       = 32  // bytes
	maxSessionID = 128 // characters; issued IDs have 70
	maxToken     = 512 // characters
	maxRequestID = record.MaxRequestID
)

var (
	ids32 = base32.StdEncoding.WithPadding(base32.NoPadding)
	// sorted32 uses the base32 alphabet in byte order, so that encoded strings sort like their
	// input.
	sorted32 = base32.NewEncoding("234567ABCDEFGHIJKLMNOPQRSTUVWXYZ").WithPadding(base32.NoPadding)
	ids64    = base64.RawURLEncoding.Strict()
)

// newRecordID returns a new record ID: a 48-bit timestamp, so that records written together are
// stored together, followed by 80 random bits. It uses capital letters so that it cannot be
// mistaken for a hash. Only the prefix uses the sortable alphabet, because isRecordID validates an
// ID by its last character.
func newRecordID() string {
	var b [16]byte
	binary.BigEndian.PutUint64(b[:], uint64(time.Now().UnixMilli())<<16)
	_, _ = rand.Read(b[6:]) // never fails
	return sorted32.EncodeToString(b[:10]) + ids32.EncodeToString(b[10:])
}

// recordIDsFrom returns a string that sorts after all record IDs generated before then, and before
// all IDs generated from then on.
func recordIDsFrom(then time.Time) string {
	return sorted32.EncodeToString(binary.BigEndian.AppendUint64(nil, uint64(then.UnixMilli())<<16)[:6])
}

// A home is the suffix of a record ID that says where the record is stored: a letter for the
// backend, followed by the name of the node's disk.
type home string

// homeReplicated is the home of replicated sessions.
const homeReplicated home = ""

// A diskName is the first eight bytes of a node's disk ID, in base32.
type diskName string

func nameOfDisk(id record.ID) diskName { return diskName(ids32.EncodeToString(id[:8])) }

func homeAt(b record.Backend, disk diskName) home {
	if b == record.BackendMemory {
		return "M" + home(disk)
	}
	return "N" + home(disk)
}

// homeOf returns the home of a record ID. IDs chosen by administrators can be any string, and their
// sessions are replicated.
func homeOf(recordID string) home {
	if len(recordID) != recordIDLen+homeLen || !home(recordID[recordIDLen:]).valid() || !isRecordID(recordID[:recordIDLen]) {
		return homeReplicated
	}
	return home(recordID[recordIDLen:])
}

// valid reports whether h is a well-formed single-node home.
func (h home) valid() bool {
	return len(h) == homeLen && (h[0] == 'M' || h[0] == 'N') && isBase32(string(h))
}

func (h home) disk() diskName { return diskName(h[1:]) }

func (h home) backend() record.Backend {
	switch {
	case h == homeReplicated:
		return record.BackendReplicated
	case h[0] == 'M':
		return record.BackendMemory
	default:
		return record.BackendNode
	}
}

// BackendOf returns the backend of the session with the given record ID.
func BackendOf(recordID string) record.Backend { return homeOf(recordID).backend() }

// recordPart returns the record ID at the start of a session ID. ok is false if id has an
// impossible length.
func recordPart(id string) (recordID string, ok bool) {
	n := recordIDLen
	if len(id) > n && id[n] != 'A' { // version 1 in base64 starts with 'A'
		n += homeLen
	}
	if len(id) <= n || len(id) > maxSessionID {
		return "", false
	}
	return id[:n], true
}

// A sessionRef is a parsed session ID. It names the record and a log entry that every node that
// knows the session has applied.
type sessionRef struct {
	record   string
	timeline record.Timeline
	index    uint64
	head     []byte // authenticated together with the record ID
	mac      []byte
}

// formatSessionID returns the client-facing session ID for the record id, which was created by the
// log entry at timeline and index. Those two are used only for replicated sessions.
func formatSessionID(k Keys, id string, timeline record.Timeline, index uint64) string {
	b := make([]byte, 0, sessionHead+maxMAC)
	if homeOf(id) == homeReplicated {
		b = append(b, idVersion)
		b = binary.BigEndian.AppendUint32(b, timeline.Number)
		b = binary.BigEndian.AppendUint32(b, timeline.Salt)
		b = binary.BigEndian.AppendUint64(b, index)
	} else {
		b = append(b, homeIDVersion)
	}
	b = append(b, k.MAC(purposeSession, []byte(id), b)...)
	return id + ids64.EncodeToString(b)
}

// parseSessionID parses a session ID and reports whether it is well formed. The result must not be
// trusted until it is verified.
func parseSessionID(text string) (r sessionRef, ok bool) {
	id, ok := recordPart(text)
	if !ok || !isRecordID(id[:recordIDLen]) || len(id) > recordIDLen && homeOf(id) == homeReplicated {
		return r, false
	}
	version, head := byte(idVersion), sessionHead
	if len(id) > recordIDLen {
		version, head = homeIDVersion, 1
	}
	rest := text[len(id):]
	b, err := ids64.DecodeString(rest)
	if err != nil || len(b) <= head || len(b) > head+maxMAC || b[0] != version || len(rest) != ids64.EncodedLen(len(b)) {
		return r, false // the length check rejects line breaks, which the decoder ignores
	}
	r.record, r.head, r.mac = id, b[:head], b[head:]
	if version == idVersion {
		r.timeline = record.Timeline{Number: binary.BigEndian.Uint32(b[1:]), Salt: binary.BigEndian.Uint32(b[5:])}
		r.index = binary.BigEndian.Uint64(b[9:])
	}
	return r, true
}

// verified reports whether r was issued by a node of this cluster.
func (r *sessionRef) verified(k Keys) bool {
	return k.Verify(purposeSession, r.mac, []byte(r.record), r.head)
}

// isRecordID reports whether s is the canonical base32 encoding of 16 bytes, in which the last
// character holds three bits.
func isRecordID(s string) bool { return isBase32(s) && strings.IndexByte("AEIMQUY4", s[len(s)-1]) >= 0 }

func isBase32(s string) bool {
	for i := range len(s) {
		if c := s[i]; (c < 'A' || c > 'Z') && (c < '2' || c > '7') {
			return false
		}
	}
	return true
}

// A tokenKind is the type of thing that a token identifies. The values are encoded in tokens and
// must not change.
type tokenKind uint8

const (
	tokenEvent  tokenKind = 1 // a non-final event of a call's stream
	tokenFinal  tokenKind = 2 // the last event of a call's stream, its response
	tokenListen tokenKind = 3 // an event of a GET stream
	// Kind 4 is reserved.
)

// A token identifies an event on a stream, and the node that owns the stream. Its MAC
// binds it to the session, but it does not contain the session ID.
type token struct {
	kind     tokenKind
	node     string    // name of the owning node
	stream   record.ID // the first half is random per owner process
	sequence uint64
	request  mcp.ID // the client's JSON-RPC ID for the call, or ""
}

// format encodes t and signs it for the session with the given record ID.
func (t *token) format(k Keys, session string) string {
	b := make([]byte, 0, 2+1+len(t.node)+16+2*binary.MaxVarintLen64+len(t.request)+maxMAC)
	b = append(b, idVersion, byte(t.kind), byte(len(t.node)))
	b = append(b, t.node...)
	b = append(b, t.stream[:]...)
	b = binary.AppendUvarint(b, t.sequence)
	b = binary.AppendUvarint(b, uint64(len(t.request)))
	b = append(b, t.request...)
	b = append(b, k.MAC(purposeToken, []byte(session), b)...)
	return ids64.EncodeToString(b)
}

// parseToken parses and verifies a token for the session with the given record ID. ok is false
// unless a node of this cluster issued the token for that session.
func parseToken(k Keys, session, text string) (t token, ok bool) {
	t, signed, mac, ok := splitToken(text)
	return t, ok && k.Verify(purposeToken, mac, []byte(session), signed)
}

// splitToken parses a token without verifying it.
func splitToken(text string) (t token, signed, mac []byte, ok bool) {
	if len(text) > maxToken {
		return t, nil, nil, false
	}
	b, err := ids64.DecodeString(text)
	if err != nil || len(b) < 3 || b[0] != idVersion {
		return t, nil, nil, false
	}
	t.kind = tokenKind(b[1])
	if t.kind < tokenEvent || t.kind > tokenListen {
		return t, nil, nil, false
	}
	node, rest, ok := cut(b[3:], uint64(b[2]))
	if !ok || record.ValidNode(string(node)) != nil {
		return t, nil, nil, false
	}
	t.node = string(node)
	if len(rest) < len(t.stream) {
		return t, nil, nil, false
	}
	copy(t.stream[:], rest)
	rest = rest[len(t.stream):]
	if t.sequence, rest, ok = cutUvarint(rest); !ok {
		return t, nil, nil, false
	}
	size, rest, ok := cutUvarint(rest)
	if !ok || size > maxRequestID {
		return t, nil, nil, false
	}
	request, mac, ok := cut(rest, size)
	if !ok || len(mac) == 0 || len(mac) > maxMAC {
		return t, nil, nil, false
	}
	t.request = mcp.ID(request)
	return t, b[:len(b)-len(mac)], mac, true
}

func cut(b []byte, n uint64) (head, rest []byte, ok bool) {
	if uint64(len(b)) < n {
		return nil, nil, false
	}
	return b[:n], b[n:], true
}

// cutUvarint accepts only the shortest encoding, so that each ID has a single form.
func cutUvarint(b []byte) (v uint64, rest []byte, ok bool) {
	v, n := binary.Uvarint(b)
	if n <= 0 || n > 1 && b[n-1] == 0 {
		return 0, nil, false
	}
	return v, b[n:], true
}

// RecordID returns the record ID in a client-facing session ID, or false if id is malformed. It
// does not verify id.
func RecordID(id string) (string, bool) {
	r, ok := parseSessionID(id)
	return r.record, ok
}
