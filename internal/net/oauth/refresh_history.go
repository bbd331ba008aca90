package oauth

import (
	"crypto/sha256"
	"fmt"
	"sync"
	"time"
)

const (
	maxHistory = 16384         // entries; a full history is cleared
	historyAge = 4 * time.Hour // an older rejection may belong to another incident
)

// A refreshHistory corrects rejections that were wrongly attributed to the client or to an outage. If a
// provider refreshes another token between the rejections of one token, then it is up and accepts the client,
// however it words its responses. The zero value is ready for concurrent use.
type refreshHistory struct {
	mu       sync.Mutex
	accepted map[historyKey]time.Time // by client: the start of the latest successful refresh
	rejected map[historyKey]rejection // by client and token
}

// A rejection summarizes a token's consecutive failures with one status.
type rejection struct {
	first, at time.Time
	status    int
	served    int // intervals between the failures in which the provider refreshed another token
}

type historyKey [sha256.Size]byte

func historyKeyOf(at Endpoint, token string) historyKey {
	return sha256.Sum256(fmt.Appendf(nil, "%q", []string{at.URL, at.Client.ID, at.Client.Secret, at.Client.AuthMethod, token}))
}

// accept records a successful refresh that started at sent.
func (h *refreshHistory) accept(at Endpoint, token string, sent time.Time) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.makeRoom()
	h.accepted[historyKeyOf(at, "")] = sent
	delete(h.rejected, historyKeyOf(at, token))
}

// reject records a failure of token, and returns the summary that includes it.
func (h *refreshHistory) reject(at Endpoint, token string, status int) rejection {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.makeRoom()
	key := historyKeyOf(at, token)
	r := h.rejected[key]
	if time.Since(r.at) >= historyAge || r.status != status {
		r = rejection{first: time.Now(), status: status}
	} else if h.accepted[historyKeyOf(at, "")].After(r.at) {
		r.served++
	}
	r.at = time.Now()
	h.rejected[key] = r
	return r
}

func (h *refreshHistory) makeRoom() {
	if h.accepted == nil || len(h.accepted)+len(h.rejected) >= maxHistory {
		h.accepted, h.rejected = make(map[historyKey]time.Time), make(map[historyKey]rejection)
	}
}
