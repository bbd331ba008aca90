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

// A refreshHistory corrects rejections that were wrongly attributed to the client. If a provider
// refreshes another token between two rejections of one token, then it accepts the client, however it
// words its responses. The zero value is ready for concurrent use.
type refreshHistory struct {
	mu       sync.Mutex
	accepted map[historyKey]time.Time // by client: the start of the latest successful refresh
	rejected map[historyKey]time.Time // by client and token: the latest rejection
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

// reject records a rejection of token, and reports whether the provider has accepted the client since
// the previous rejection.
func (h *refreshHistory) reject(at Endpoint, token string) (clientAccepted bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.makeRoom()
	key := historyKeyOf(at, token)
	previous := h.rejected[key]
	h.rejected[key] = time.Now()
	return time.Since(previous) < historyAge && h.accepted[historyKeyOf(at, "")].After(previous)
}

func (h *refreshHistory) makeRoom() {
	if h.accepted == nil || len(h.accepted)+len(h.rejected) >= maxHistory {
		h.accepted, h.rejected = make(map[historyKey]time.Time), make(map[historyKey]time.Time)
	}
}
