package scim

import (
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

const (
	failureLifetime = time.Hour // exceeds the 40 minutes between two cycles of Entra ID
	outageFailures  = 3         // failed changes without a successful change between them

	logBurst = 20 // failures that are logged at once; after that, one per second
)

// A failure is the latest failed change of a directory on this node.
type failure struct {
	at           time.Time
	method, path string
	reason       string // has no attribute of a user, because readers of the status need no permission for users
	count        int    // in a row
	successes    uint64 // Server.successes at that time
}

// Changed processes state changes from this replica (see raftnode.Node.Watch). The provider's next attempt can
// reach another node.
func (s *Server) Changed(changes []fsm.Change) {
	if slices.ContainsFunc(changes, func(c fsm.Change) bool {
		return c.Kind == fsm.ChangedDirectoryUser || c.Kind == fsm.ChangedDirectoryGroup
	}) {
		s.successes.Add(1)
	}
	for _, d := range s.directories {
		d.addresses.changed(d.ID, changes)
	}
}

// recordOutcome logs a failed request, and stores a failed change. Anyone can send a request with a wrong token,
// so it has a separate rate limit in the log, and only causes a notice.
func (s *Server) recordOutcome(q *request, res response, failed bool) {
	method, path := q.Request.Method, q.Path[:min(len(q.Path), 200)]
	body, _ := res.body.(object)
	rejected, limiter := res.status == http.StatusUnauthorized, s.failureLog
	if rejected {
		limiter = s.rejectionLog
		s.rejected.Store(new(time.Now()))
	} else if !failed {
		s.rejected.Store(nil)
	}
	if failed && limiter.Allow() {
		s.log.Warn("SCIM request failed", "method", method, "path", path, "status", res.status, "detail", body["detail"], "request_id", q.RequestID, "remote", q.Origin.Address)
	}
	isChange := slices.Contains([]string{http.MethodPost, http.MethodPut, http.MethodPatch, http.MethodDelete}, method) && !strings.HasSuffix(path, "/.search")
	if rejected || !isChange || method == http.MethodDelete && res.status == http.StatusNotFound { // the resource is gone, as intended
		return
	}
	last := q.failure.Load()
	if !failed {
		if s.successes.Add(1); last != nil && last.path == path {
			q.failure.CompareAndSwap(last, nil)
		}
		return
	}
	f := &failure{at: time.Now(), method: method, path: path, reason: fmt.Sprint("HTTP ", res.status), count: 1, successes: s.successes.Load()}
	if kind, ok := body["scimType"].(string); ok {
		f.reason += ", " + kind
	} else if res.status != http.StatusBadRequest {
		f.reason += fmt.Sprint(", ", body["detail"])
	}
	if last != nil && last.successes == f.successes && time.Since(last.at) < failureLifetime {
		f.count += last.count
	}
	q.failure.Store(f)
}

// Problems returns the latest failed change of each directory on this node. A later change that succeeds makes
// it a notice, or removes it if both have the same path.
func (s *Server) Problems(node string) (list []adminapi.Problem) {
	if at := s.rejected.Load(); at != nil && time.Since(*at) < failureLifetime {
		list = append(list, adminapi.Problem{
			Level: adminapi.ProblemNotice, Kind: adminapi.ProblemSCIM, Node: node,
			Text:     fmt.Sprintf("the latest SCIM request on %s, at %s, had a wrong token (HTTP 401)", node, at.UTC().Format(time.RFC3339)),
			NextStep: "If your identity provider sent it, give the provider the token in scim.token_file. For the sender's address, run: mcpraft logs " + node,
		})
	}
	for _, name := range slices.Sorted(maps.Keys(s.directories)) {
		f := s.directories[name].failure.Load()
		if f == nil || time.Since(f.at) >= failureLifetime {
			continue
		}
		level := adminapi.ProblemWarn
		if f.successes != s.successes.Load() {
			level = adminapi.ProblemNotice
		} else if f.count >= outageFailures {
			level = adminapi.ProblemFail
		}
		list = append(list, adminapi.Problem{
			Level: level, Kind: adminapi.ProblemSCIM, Node: node,
			Text:     fmt.Sprintf("SCIM changes of issuer %s failed on %s (%d in a row): the last was a %s at %s (%s)", name, node, f.count, f.method, f.at.UTC().Format(time.RFC3339), f.reason),
			NextStep: "Correct the cause, and retry the change at the identity provider. For the details, run: mcpraft logs " + node,
		})
	}
	return list
}
