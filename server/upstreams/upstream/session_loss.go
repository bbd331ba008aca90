package upstream

import (
	"sync"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
)

const (
	newSessionAge  = 30 * time.Second // the loss of an older session can be a timeout
	lossesRemain   = 2 * time.Minute  // after the latest loss
	lossesToReport = 3
)

// sessionLosses detects an upstream whose load balancer sends the requests of a session to several replicas.
type sessionLosses struct {
	mu    sync.Mutex
	count int
	last  time.Time
}

// add records the loss of st, and reports whether losses persist. Only a session that was opened after
// the previous loss counts, because one restart loses many sessions.
func (l *sessionLosses) add(st *sessionState) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if time.Since(l.last) > lossesRemain {
		l.count = 0
	}
	if time.Since(st.opened) < newSessionAge && st.opened.After(l.last) {
		l.count++
		l.last = time.Now()
	}
	return l.count >= lossesToReport
}

func (l *sessionLosses) persist() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.count >= lossesToReport && time.Since(l.last) <= lossesRemain
}

// lossDiagnosis returns the likely cause of persistent losses and its fix, as a predicate. The fix is
// not a separate hint, because the status and the catalog retain only messages.
func (up *upstream) lossDiagnosis() string {
	const problem = "keeps losing new sessions, probably because a load balancer spreads their requests over replicas; "
	switch up.rec.Balance {
	case record.BalanceDNS:
		return problem + "--balance dns needs a name that resolves to the replicas themselves, such as a headless Service"
	case record.BalanceURLs:
		return problem + "--balance urls needs a separate URL for each replica"
	}
	return problem + "address the replicas directly, with --balance dns or --balance urls"
}
