package check

import (
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/jepsen/history"
)

// gossip is how long the cluster must have been whole until each node knows what has
// ended, were it before the faults or during them.
const gossip = int64(time.Second)

// A life is what is certain of a session, or of a token.
type life struct {
	asked int64              // when its end was asked for first; 0: never
	ended *history.Operation // that ended it for certain; nil: none
}

// A kind of life: the operations that begin, use and end it, and the claims that it
// is there until it is ended, and then no more.
type kind struct{ begin, use, end, kept, gone string }

// sessions: kept until their end is asked for, gone after it, and nobody else's.
func (c *checker) sessions() {
	c.lives(kind{history.Initialize, history.Use, history.End, "session-kept", "session-ended"})
	for i := range c.ops {
		if o := &c.ops[i]; o.Do == history.Foreign && o.End == history.OK {
			c.find("session-own", "%s: %s returned status %d %q", brief(o), o.Method, o.Status, o.Result)
		}
	}
}

// tokens: known until their revocation is asked for, refused after it.
func (c *checker) tokens() {
	c.lives(kind{history.Issue, history.Present, history.Revoke, "token-kept", "token-revoked"})
}

func (c *checker) lives(k kind) {
	lives := make(map[string]*life)
	for i := range c.ops {
		switch o := &c.ops[i]; o.Do {
		case k.begin:
			if o.End == history.OK {
				lives[o.Key] = new(life)
			}
		case k.end:
			l := lives[o.Key]
			if l == nil {
				continue
			}
			if l.asked == 0 && o.End != history.Refused {
				l.asked = o.Call
			}
			if o.End == history.OK && l.ended == nil {
				l.ended = o
			}
		}
	}
	for i := range c.ops {
		o := &c.ops[i]
		if l := lives[o.Key]; l != nil && (o.Do == k.use || o.Do == k.end) {
			c.use(o, l, &k)
		}
	}
}

func (c *checker) use(o *history.Operation, l *life, k *kind) {
	switch {
	case o.Error == fault.NotFound.String() && (l.asked == 0 || o.Return < l.asked):
		c.find(k.kept, "%s", brief(o))
	case o.Do != k.use || o.End != history.OK || l.ended == nil || o.Call < l.ended.Return:
	case o.Node == l.ended.Node && c.calm(l.ended.Call, o.Return):
		c.find(k.gone, "%s; it was ended there at %v", brief(o), at(l.ended.Return))
	case o.Call > l.ended.Return+gossip && c.calm(o.Call-gossip, o.Return):
		c.find(k.gone, "%s; it was ended on %s at %v", brief(o), l.ended.Node, at(l.ended.Return))
	}
}
