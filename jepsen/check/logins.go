package check

import (
	"cmp"
	"slices"

	"github.com/mcpraft/mcpraft/jepsen/history"
)

// logins checks the refreshes that the provider received against what users experienced.
func (c *checker) logins() {
	sent := make(map[string]int64)     // when the provider last received each refresh token
	reused := make(map[string]int64)   // by user: when the provider last received a token again
	loggedIn := make(map[string]int64) // by user: when the last successful login began
	// A read can show a loss that happened after the read began, so operations are ordered by their end.
	byEnd := slices.Clone(c.ops)
	slices.SortStableFunc(byEnd, func(a, b history.Operation) int { return cmp.Compare(a.Ended, b.Ended) })
	for i := range byEnd {
		switch o := &byEnd[i]; {
		case o.Do == history.Refreshed:
			if first, again := sent[o.Value]; again {
				if reused[o.Key] = o.Call; !c.interrupted(first, o.Call) {
					c.find("refresh-once", "the provider received a refresh token of %s at %v and again at %v", o.Key, at(first), at(o.Call))
				}
			}
			sent[o.Value] = o.Call
		case o.End != history.OK:
		case o.Do == history.Login:
			loggedIn[o.Key] = o.Call
		case o.Do == history.LoginLost && reused[o.Key] < loggedIn[o.Key]:
			c.find("login-kept", "%s; no refresh token was sent twice since the login at %v", brief(o), at(loggedIn[o.Key]))
		case o.Do == history.WhoAmI && o.Result != o.Key:
			c.find("login-own", "%s; the server received the token of %q", brief(o), o.Result)
		}
	}
}

// interrupted reports whether a fault other than a rolling restart was active between two times.
func (c *checker) interrupted(from, to int64) bool {
	return slices.ContainsFunc(c.faults, func(f history.Fault) bool {
		return f.Name != history.RollingRestart && f.Began < to && (f.Whole == 0 || f.Whole > from)
	})
}
