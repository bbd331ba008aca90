package auth

import (
	"fmt"
	"time"

	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/base/exchange"
)

// wrongAudienceLifetime is how long a rejection counts. Clients that still fail repeat it sooner.
const wrongAudienceLifetime = 10 * time.Minute

// A wrongAudience is the latest of the rejections for the audience that no accepted token of the issuer has
// interrupted. Those tokens have a valid signature, so an unauthenticated client cannot cause the problem.
type wrongAudience struct {
	exchange.Rejection
	at      time.Time
	several bool // users were rejected; one user is not an outage
}

// observeAudience records the result of verifying a token that has a valid signature.
func (v *verifier) observeAudience(err error) {
	if err == nil {
		v.wrongAudience.Store(nil)
	} else if r := exchange.RejectionOf(err); r != nil && r.Reason == reasonAudience {
		last := v.wrongAudience.Load()
		several := last != nil && time.Since(last.at) < wrongAudienceLifetime && (last.several || last.Subject != r.Subject)
		v.wrongAudience.Store(&wrongAudience{*r, time.Now(), several})
	}
}

// Problems returns an entry for each issuer whose latest tokens all have the wrong audience.
func (a *Auth) Problems(node string) (list []adminapi.Problem) {
	for _, v := range a.verifiers {
		if w := v.wrongAudience.Load(); w != nil && w.several && time.Since(w.at) < wrongAudienceLifetime {
			list = append(list, adminapi.Problem{
				Level: adminapi.ProblemWarn, Kind: adminapi.ProblemCluster, Node: node,
				Text:     fmt.Sprintf("%s rejects the tokens of several users of issuer %s: their audience is %s, but must be %s", node, v.c.Name, w.Found, w.Expected),
				NextStep: fmt.Sprintf("Correct the audience at the identity provider, or add it to auth.issuers.%s.audience", v.c.Name),
			})
		}
	}
	return list
}
