package cache

import (
	"bytes"
	"strconv"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

// maxSkew is how far ahead the clock of the node that cached a result can be.
const maxSkew = time.Second

// A head is the metadata that determines whether a cached result is still valid.
type head struct {
	receivedAt time.Time // when the result was received
	ttl        time.Duration
	stamp      stamp

	// These fields are derived from the request and are not stored.
	tags []tag
	plan *plan
}

// age returns the greater of the monotonic and wall-clock ages. The monotonic clock stops while the
// machine sleeps, and the wall clock can be set back.
func (h *head) age(now time.Time) time.Duration {
	return max(now.Sub(h.receivedAt), now.Round(0).Sub(h.receivedAt.Round(0)))
}

func (h *head) unexpired(now time.Time) bool {
	age := h.age(now)
	return age >= -maxSkew && age < h.ttl
}

// An entry is a cached result. It is immutable.
type entry struct {
	head
	latency  time.Duration // upstream response time
	result   []byte        // a part of response
	response *mcp.Message  // with paddingID
	declared time.Duration // the declaredTTL of result
}

// paddingID is longer than the IDs that clients usually choose, so that those can replace it in place.
const paddingID = mcp.ID(`"................................................"`)

// setResult stores a copy of result. It parses the copy, so that no hit has to scan the payload.
func (e *entry) setResult(result []byte) error {
	m, err := mcp.Parse(mcp.Answer(paddingID, result).Bytes(), mcp.Limits{Bytes: 2 * MaxResult, Depth: mcp.FromUpstream.Depth + 1})
	if err != nil {
		return fault.New(fault.Integrity, "a cached result is not a JSON object: %v", err)
	}
	e.response, e.result, e.declared = m, m.Result(), declaredTTL(m.ResultSummary())
	return nil
}

// stored is the serialized form of an entry, before sealing (docs/format/cache.md).
type stored struct {
	Made   int64  `cbor:"1,keyasint"` // Unix milliseconds
	TTL    uint32 `cbor:"2,keyasint"` // ms
	Took   uint32 `cbor:"3,keyasint"` // µs
	Stamp  stamp  `cbor:"4,keyasint"`
	Result []byte `cbor:"5,keyasint"`
}

func (e *entry) encode() ([]byte, error) {
	return record.Marshal(&stored{
		Made: e.receivedAt.UnixMilli(), TTL: uint32(e.ttl.Milliseconds()), Took: uint32(min(e.latency, time.Hour).Microseconds()),
		Stamp: e.stamp, Result: e.result,
	})
}

func decodeEntry(data []byte) (*entry, error) {
	var s stored
	if err := record.Unmarshal(data, &s); err != nil {
		return nil, err
	}
	e := &entry{
		receivedAt: time.UnixMilli(s.Made), ttl: time.Duration(s.TTL) * time.Millisecond, stamp: s.Stamp,
		latency: time.Duration(s.Took) * time.Microsecond,
	}
	if e.ttl > record.MaxCacheTTL || e.latency > time.Hour || len(s.Stamp) > maxOrigins || len(s.Result) > MaxResult {
		return nil, fault.New(fault.Integrity, "a cached result exceeds a limit")
	}
	if err := e.setResult(s.Result); err != nil {
		return nil, err
	}
	return e, nil
}

// responseTo returns the response for the client. It adds cache metadata and subtracts the age from
// ttlMs, so that the client's own cache does not extend the lifetime.
func (e *entry) responseTo(request *mcp.Message, from levelID, now time.Time) *mcp.Message {
	age := max(0, e.age(now))
	result := e.response.ResultSummary()
	if e.declared > 0 && mcp.CacheHints(request.Method()) {
		result = mcp.WithField(result, strconv.AppendInt(nil, max(0, e.declared-age).Milliseconds(), 10), "ttlMs")
	}
	about := append(make([]byte, 0, 64), `{"age_ms":`...)
	about = strconv.AppendInt(about, age.Milliseconds(), 10)
	about = append(append(append(about, `,"level":"`...), from.String()...), `","saved_ms":`...)
	about = append(strconv.AppendInt(about, e.latency.Milliseconds(), 10), '}')
	return e.response.WithResultSummary(mcp.WithField(result, about, "_meta", MetaCache)).TakeID(request.ID()) // of the copy
}

// declaredTTL returns the ttlMs of a result, capped at record.MaxCacheTTL. It returns 0 unless
// ttlMs is a number of at least 1.
func declaredTTL(result []byte) time.Duration {
	if !bytes.Contains(result, []byte(`"ttlMs"`)) {
		return 0
	}
	ms, _ := strconv.ParseFloat(string(mcp.Field(result, "ttlMs")), 64) // 0 if not a number; infinite on overflow
	return time.Duration(max(0, min(ms, float64(record.MaxCacheTTL.Milliseconds())))) * time.Millisecond
}

// final reports whether a response is a complete, successful result that is small enough to cache.
func final(answer *mcp.Message) bool {
	if answer == nil || answer.Kind() != mcp.KindResult || len(answer.Result()) > MaxResult {
		return false
	}
	result := answer.ResultSummary()
	failed := mcp.Field(result, "isError")
	return (failed == nil || string(failed) == "false" || string(failed) == "null") &&
		mcp.ResultType(result) == mcp.ResultComplete && mcp.Field(result, "task") == nil
}
