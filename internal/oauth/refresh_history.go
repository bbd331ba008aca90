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

// A rejection is the latest of a token's consecutive failures with one status.
type rejection struct {
	at     time.Time
	status int
	served int // intervals between the failures in which the provider refreshed another token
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

// reject records a rejection of token, and returns its rejection.served.
func (h *refreshHistory) reject(at Endpoint, token string, status int) (served int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.makeRoom()
	key := historyKeyOf(at, token)
	if previous := h.rejected[key]; time.Since(previous.at) < historyAge && previous.status == status {
		if served = previous.served; h.accepted[historyKeyOf(at, "")].After(previous.at) {
			served++
		}
	}
	h.rejected[key] = rejection{time.Now(), status, served}
	return served
}

func (h *refreshHistory) makeRoom() {
	if h.accepted == nil || len(h.accepted)+len(h.rejected) >= maxHistory {
		h.accepted, h.rejected = make(map[historyKey]time.Time), make(map[historyKey]rejection)
	}
}
