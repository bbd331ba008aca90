package problems

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/text/safetext"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/identity/auth"
)

const (
	// IssuerPrefix precedes the name of an issuer in a Report. No alias has it. Calls are the issuer's
	// tokens, Connections the sign-ins that have begun, and Logins those that have ended.
	IssuerPrefix = "#"

	minSignIns   = 5           // failures in a row for a problem
	returnWithin = time.Minute // the time that a user needs at the provider
)

// An identityFailure explains a value of auth.Attempt.Failure. Its texts can contain {issuer} and {node}.
type identityFailure struct {
	certain        bool // neither an unauthenticated client nor a rule that works as intended can cause it
	sentence, next string
}

const (
	checkIssuer    = "To test the provider from the machine of {node}, run: mcpraft doctor --config FILE"
	readRejections = "For the rejected values, run: mcpraft logs {node}"
	compareClocks  = "Correct the clock of the identity provider or of the nodes"
)

// settingFailures are the failures whose next step can change the issuer's settings on the nodes.
var settingFailures = []string{"audience", "scope", "issuer", "key_id", "signature"}

var identityFailures = map[string]identityFailure{
	auth.FailureProvider: {true, "the provider is unreachable, or responds with errors", "Check the provider's status. " + checkIssuer},
	auth.FailureNoReturn: {false, "the browsers did not return from the provider", "Sign in to see the provider's page, and check that it has the redirect URIs. To list them on the machine of {node}, run: mcpraft doctor --config FILE"},
	auth.FailureDenied:   {false, "the provider denies them", "At the provider, check that the gateway's application is enabled, is assigned to the users, and allows its scopes"},
	auth.FailureCode:     {false, "the provider rejects the authorization code", "At the provider, check the redirect URIs and the grant types of the gateway's client. " + checkIssuer},
	auth.FailureRequire:  {false, "the gateway does not admit the users", "Compare auth.issuers.{issuer}.login.require with the groups that the provider sends now"},
	auth.FailureOther:    {false, "the provider's response is not valid", checkIssuer},

	"not_yet_valid": {true, "the tokens are not valid yet", compareClocks},
	"expired":       {true, "the tokens have already expired", compareClocks},
	"audience":      {true, "their audience is wrong", "Correct the audience at the identity provider, or add it to auth.issuers.{issuer}.audience"},
	"scope":         {false, "the tokens lack a required scope", "Make the provider grant the scope, or change it under auth.issuers.{issuer}"},
	"claims":        {false, "a claim is missing, or does not meet a requirement", "Compare the provider's claims with auth.issuers.{issuer}. " + readRejections},
	"issuer":        {false, "the tokens name another issuer", "If the provider's URL has changed, correct auth.issuers.{issuer}.issuer. " + readRejections},
	"algorithm":     {false, "the tokens are signed with another algorithm", "Compare it with auth.issuers.{issuer}.methods. " + readRejections},
	"key_id":        {false, "the tokens are signed with an unknown key", "Check that auth.issuers.{issuer} has the provider's current keys. " + readRejections},
	"signature":     {false, "the signatures are not valid", "Check that auth.issuers.{issuer} has the provider's current keys. " + readRejections},
}

// Attempt records the outcome of a sign-in, or of the verification of a token.
func (t *Tracker) Attempt(a auth.Attempt) {
	o := Outcome{Activity: Logins, Cause: a.Failure, Reason: safetext.Truncate(a.Detail, maxReason, "…")}
	if a.IsToken {
		o.Activity = Calls
	} else if a.Failure == auth.FailureNoReturn {
		o.Activity = Connections
	}
	if a.Subject != "" {
		o.User = hash(a.Subject)
	}
	t.add(IssuerPrefix+a.Issuer, time.Now(), time.Now(), o)
}

// OfIssuers returns the problems of the issuers and the denials in r, which holds the outcomes of all nodes.
func OfIssuers(r Report) (list []adminapi.Problem) {
	for _, key := range slices.Sorted(maps.Keys(r)) {
		if key == allCalls {
			list = append(list, ofDenials(r[key])...)
			continue
		}
		issuer := strings.TrimPrefix(key, IssuerPrefix)
		signIns, tokens := failuresInARow(r[key], Logins), failuresInARow(r[key], Calls)
		if len(signIns) < minSignIns {
			signIns = unreturned(r[key])
		}
		if len(signIns) >= minSignIns {
			list = appendIssuer(list, issuer, signIns, true, "users of issuer %s cannot sign in: %d sign-ins in a row have failed")
		}
		users := make(map[uint32]bool)
		for _, o := range tokens {
			users[o.User] = true
		}
		unsigned := users[0]
		if delete(users, 0); len(users) > 1 || unsigned && len(tokens) >= minSignIns { // one known user is not an outage
			list = appendIssuer(list, issuer, tokens, len(users) >= minSignIns, "the tokens of issuer %s are rejected: %d in a row have failed")
		}
	}
	return list
}

// appendIssuer appends the problem for failures, unless an alarm reports their cause.
func appendIssuer(list []adminapi.Problem, issuer string, failures []Outcome, widespread bool, format string) []adminapi.Problem {
	o := commonest(failures)
	f, known := identityFailures[o.Cause]
	if !known {
		return list
	}
	p := adminapi.Problem{Level: adminapi.ProblemWarn, Kind: adminapi.ProblemSignIn, Text: fmt.Sprintf(format+", because %s", issuer, len(failures), f.sentence)}
	if !slices.ContainsFunc(failures, func(other Outcome) bool { return other.Node != o.Node }) {
		f.next += ". All failures were on {node}, so also compare its key files with those of any other node"
	}
	if o.Reason != "" {
		p.Text += " (" + o.Reason + ")"
	}
	if slices.Contains(settingFailures, o.Cause) {
		p.Step = string(fault.StepConfigure)
	}
	if f.certain && widespread {
		p.Level = adminapi.ProblemFail
	}
	p.NextStep = strings.NewReplacer("{issuer}", issuer, "{node}", o.Node).Replace(f.next)
	return append(list, p)
}

// failuresInARow returns the failures of an activity since its latest success, newest first. If a single node
// rejects tokens or cannot reach the provider, the successes of other nodes do not count.
func failuresInARow(all []Outcome, a Activity) []Outcome {
	var inCluster []Outcome
	onNode, recovered := make(map[string][]Outcome), make(map[string]bool)
	for _, o := range newestFirst(all, a) {
		switch {
		case o.Cause == "":
			recovered[o.Node] = true
		case o.Age < quietAfter.Milliseconds() && !recovered[o.Node]:
			if onNode[o.Node] = append(onNode[o.Node], o); len(recovered) == 0 {
				inCluster = append(inCluster, o)
			}
			if (a == Calls || o.Cause == auth.FailureProvider) && len(inCluster) < minSignIns && len(onNode[o.Node]) == minSignIns {
				return onNode[o.Node]
			}
		}
	}
	return inCluster
}

// unreturned returns the sign-ins that began after the latest return of a browser, and should have ended.
func unreturned(all []Outcome) []Outcome {
	since := quietAfter.Milliseconds()
	if ended := newestFirst(all, Logins); len(ended) > 0 {
		since = min(since, ended[0].Age)
	}
	return slices.DeleteFunc(newestFirst(all, Connections), func(o Outcome) bool { return o.Age >= since || o.Age < returnWithin.Milliseconds() })
}

func newestFirst(all []Outcome, a Activity) []Outcome {
	list := slices.DeleteFunc(slices.Clone(all), func(o Outcome) bool { return o.Activity != a })
	slices.SortStableFunc(list, func(a, b Outcome) int { return cmp.Compare(a.Age, b.Age) })
	return list
}
