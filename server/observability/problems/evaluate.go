package problems

import (
	"cmp"
	"net/http"
	"slices"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/base/callcause"
)

const (
	minFailures = 3 // for a problem
	minBurst    = 5 // for a problem of calls that all failed within a minute
	minTools    = 3 // whose errors can show a problem although one user has received them all
	recovery    = 3 // successes in a row that end a problem

	excusedFor = 5 * time.Minute // by another user's success; see isOneUsers
)

// A verdict describes the latest failures of one activity.
type verdict struct {
	failures []Outcome // newest first; empty if the upstream has recovered, or only callers are at fault
	of       int       // if nearly all requests have failed, their number; otherwise 0
	doubtful bool      // the failures are not widespread, and their callers can have caused them
}

// evaluate returns the verdict on one activity at u. all holds the outcomes of all nodes.
func evaluate(u *adminapi.Upstream, a Activity, all []Outcome) verdict {
	list := slices.DeleteFunc(newestFirst(all, a), func(o Outcome) bool { return isObsolete(u, o) })
	without := func(omit func(Outcome) bool) verdict {
		return latestFailures(slices.DeleteFunc(slices.Clone(list), func(o Outcome) bool { return o.Cause != "" && omit(o) }))
	}
	latest := latestFailures(list)
	if len(latest.failures) == 0 {
		return latest
	}
	busiest := busiestUser(latest.failures) // whose failures must not crowd out those of the other users
	for _, v := range []verdict{latest, without(func(o Outcome) bool { return o.User == busiest })} {
		if v.of > 0 && isWidespread(u, v.failures, all) {
			return v
		}
	}
	if v := without(func(o Outcome) bool { return suspectOf(u, o) != theUpstream }); v.of > 0 && !isOneUsers(v.failures, all) {
		return v
	}
	v := latest
	if latest.of == 0 || isPersonal(u) || countFailingTools(latest.failures) < minTools {
		v = without(func(o Outcome) bool { return suspectOf(u, o) == theCaller })
	}
	if isOneUsers(v.failures, all) {
		return verdict{}
	}
	v.doubtful = true
	return v
}

// latestFailures finds the longest run of recent outcomes of which four fifths have failed. list is newest
// first.
func latestFailures(list []Outcome) (v verdict) {
	var failures []Outcome
	for i, o := range list[:min(len(list), window)] {
		if o.Cause == "" {
			continue
		}
		if len(failures) == 0 && (i >= recovery || o.Age > quietAfter.Milliseconds()) {
			break
		}
		failures = append(failures, o)
		burst := o.Activity == Calls && o.Age-failures[0].Age < time.Minute.Milliseconds()
		if n := len(failures); 5*n >= 4*(i+1) && (n >= minBurst || n >= minFailures && !burst) {
			v = verdict{failures: failures, of: i + 1}
		}
	}
	if v.of == 0 {
		v.failures = failures
	}
	return v
}

// isObsolete reports whether the state of u shows that a failure no longer applies to it.
func isObsolete(u *adminapi.Upstream, o Outcome) bool {
	switch general := callcause.General(o.Cause); {
	case general == callcause.Connect, general == callcause.DNS, general == callcause.TLS, general == callcause.AddressBlocked, o.Cause == callcause.NotStarted:
		return time.Since(u.Responded.Time()).Milliseconds() < o.Age
	case o.Cause == callcause.LoginRequired && o.Status == 0 && o.Activity < Logins: // the caller has no account
		return isPersonal(u) || !u.NeedsLogin()
	}
	return false
}

// isPersonal reports whether u receives a different identity for each user.
func isPersonal(u *adminapi.Upstream) bool {
	return u.Login != nil && u.Login.Mode != adminapi.LoginShared || u.IdentityHeader != "" || len(u.ForwardHeaders) > 0
}

// A suspect is the likely source of a failure that only one user has.
type suspect int

const (
	theUpstream suspect = iota
	theCaller           // its arguments, its account or its load
	either              // servers report bad arguments and their own failures in this way
)

// suspectOf blames the upstream for every failure that no rule attributes to the caller.
func suspectOf(u *adminapi.Upstream, o Outcome) suspect {
	const invalidParams, resourceNotFound, urlElicitation = "-32602", "-32002", "-32042"
	account := theUpstream
	if isPersonal(u) {
		account = theCaller
	}
	// The gateway starts such a process or session with the client's own parameters.
	separate := record.KeepsApart(u.SessionMode) && u.Transport != record.TransportClient
	switch status := o.Status; {
	case status >= http.StatusInternalServerError, o.Activity >= Logins && o.Cause != callcause.LoginRequired:
		return theUpstream
	case o.Cause == callcause.TooLarge, o.Cause == callcause.ScopeMissing, o.Cause == callcause.Overloaded,
		status == http.StatusRequestEntityTooLarge, status == http.StatusUnprocessableEntity:
		return theCaller
	case o.Activity >= Logins, status == http.StatusUnauthorized, status == http.StatusTooManyRequests,
		o.Cause == callcause.CredentialRejected, o.Cause == callcause.CredentialUnusable, o.Cause == callcause.HTTPStatus && status == http.StatusForbidden:
		return account
	case o.Cause == callcause.Canceled, o.Cause == callcause.WebPage && status < http.StatusMultipleChoices: // a slow query, or an odd path
		return either
	case o.Activity == Connections:
		if separate && (o.Cause == callcause.BadResponse || o.Cause == callcause.RPCError || o.Cause == callcause.ProcessExited || status == http.StatusBadRequest) {
			return either
		}
	case o.Cause == callcause.ToolError,
		o.Cause == callcause.RPCError && (o.Reason == invalidParams || o.Activity == Calls && (o.Reason == resourceNotFound || o.Reason == urlElicitation)):
		return theCaller
	case o.Cause == callcause.ProcessExited && separate, o.Cause == callcause.HTTPStatus && (status == http.StatusBadRequest || status == http.StatusConflict):
		return either
	}
	return theUpstream
}

// busiestUser returns the user who has the most failures.
func busiestUser(failures []Outcome) uint32 {
	counts := make(map[uint32]int)
	for _, o := range failures {
		counts[o.User]++
	}
	return slices.MaxFunc(failures, func(a, b Outcome) int { return cmp.Compare(counts[a.User], counts[b.User]) }).User
}

// isWidespread reports whether nearly all requests still fail without those of the busiest user. failures is
// newest first.
func isWidespread(u *adminapi.Upstream, failures, all []Outcome) bool {
	busiest, oldest := busiestUser(failures), failures[len(failures)-1]
	// A user whom the provider allows rarely needs another exchange, but a denied user needs one for each call.
	exchanges := oldest.Activity == Logins && u.Login != nil && u.Login.Mode == adminapi.LoginExchange
	var failed, succeeded int
	for _, o := range all {
		switch {
		case o.User == busiest:
		case o.Cause == "" && exchanges && o.Activity == Calls && o.Age < excusedFor.Milliseconds():
			return false
		case o.Activity != oldest.Activity || o.Age > oldest.Age:
		case o.Cause == "":
			succeeded++
		case slices.Contains(failures, o):
			failed++
		}
	}
	return failed >= max(2, 4*succeeded)
}

// countFailingTools returns the number of tools that have reported errors, other than for invalid arguments.
func countFailingTools(failures []Outcome) int {
	tools := make(map[uint32]bool)
	for _, o := range failures {
		if o.Cause == callcause.ToolError && o.Status != http.StatusBadRequest && o.Status != http.StatusUnprocessableEntity {
			tools[o.Tool] = true
		}
	}
	return len(tools)
}

// isOneUsers reports whether failures all belong to one user, while the same activity works for another.
func isOneUsers(failures, all []Outcome) bool {
	var began int64
	for _, o := range failures {
		if began = max(began, o.Age+o.Run); o.User != failures[0].User {
			return false
		}
	}
	return len(failures) > 0 && slices.ContainsFunc(all, func(o Outcome) bool {
		return o.Cause == "" && o.Activity == failures[0].Activity && o.User != failures[0].User && o.Age < min(began, excusedFor.Milliseconds())
	})
}

// ExcuseProcess removes the failure of a process from the health of u, if that process serves one user, only
// that user's requests have ended with an exit, and the upstream works for another user.
func ExcuseProcess(u *adminapi.Upstream, all []Outcome) {
	isFailing := func(h adminapi.UpstreamHealth) bool { return h.Failing }
	i := slices.IndexFunc(u.Health, isFailing)
	if u.Transport != record.TransportStdio || !record.KeepsApart(u.SessionMode) || i < 0 || slices.ContainsFunc(u.Health[i+1:], isFailing) {
		return
	}
	exits := slices.DeleteFunc(slices.Clone(all), func(o Outcome) bool { return o.Cause != callcause.ProcessExited || o.Age > quietAfter.Milliseconds() })
	for j := range exits {
		exits[j].Run = excusedFor.Milliseconds() // the other user's process can have been idle since
	}
	u.Health[i].Failing = !isOneUsers(exits, all)
}

// commonest returns the newest of the failures whose cause affects the most users, and then the most requests.
func commonest(failures []Outcome) Outcome {
	kind := func(o Outcome) Outcome { return Outcome{Cause: o.Cause, Status: o.Status, Reason: o.Reason} }
	counts, seen := make(map[Outcome]int), make(map[Outcome]bool)
	for _, o := range failures {
		k := kind(o)
		counts[k]++
		if k.User = o.User; !seen[k] {
			seen[k] = true
			counts[kind(o)] += len(failures)
		}
	}
	return slices.MaxFunc(failures, func(a, b Outcome) int { return cmp.Compare(counts[kind(a)], counts[kind(b)]) })
}
