package check

import (
	"slices"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/jepsen/history"
)

// calls: what the upstream carried out and what callers were told.
func (c *checker) calls() {
	done := make(map[string]int)
	known := make(map[string]bool)
	for _, o := range c.ops {
		if o.Do == history.Executed {
			done[o.Key]++
		}
	}
	for i := range c.ops {
		o := &c.ops[i]
		if o.Do != history.Call && o.Do != history.Stream && o.Do != history.Probe {
			continue
		}
		known[o.Key] = true
		switch n := done[o.Key]; {
		case n > 1:
			c.find("call-once", "%s; the upstream carried it out %d times", brief(o), n)
		case n == 1 && o.End == history.Refused:
			c.find("call-once", "%s; the upstream carried it out", brief(o))
		case n == 0 && o.End == history.OK:
			c.find("call-answer", "%s; the upstream never saw it", brief(o))
		}
		if o.End == history.OK && o.Result != o.Key {
			c.find("call-answer", "%s; the answer is that of %q", brief(o), o.Result)
		}
		if o.End != history.OK && o.Error == "" {
			c.find("call-answer", "%s; nobody says why", brief(o))
		}
		if o.End != history.OK && !o.GaveUp && o.Do != history.Probe && c.calm(o.Call, o.Ended) && !c.usedMisdatedToken(o) {
			c.find("call-answer", "%s; no fault was at work", brief(o))
		}
	}
	for key, n := range done {
		if !known[key] {
			c.find("call-once", "the upstream carried out %s (%d times), which nobody asked for", key, n)
		}
	}
}

// renewalPause is the minimum time between a node's renewals of rejected access tokens.
const renewalPause = 10 * time.Second

// usedMisdatedToken reports whether the upstream rejected an access token whose expiry a shifted clock may
// have computed. Such a token outlasts the fault.
func (c *checker) usedMisdatedToken(o *history.Operation) bool {
	return strings.Contains(o.Text, history.BadAccessToken) && slices.ContainsFunc(c.faults, func(f history.Fault) bool {
		return strings.HasPrefix(f.Name, "clock-") && f.Began < o.Call && o.Call < f.Ended+int64(history.AccessLife+renewalPause)
	})
}

// grants: nodes share an access token. It is replaced when a fifth of its life is left;
// half of it is certain to a slow machine.
func (c *checker) grants() {
	var last *history.Operation
	for i := range c.ops {
		o := &c.ops[i]
		if o.Do != history.Granted {
			continue
		}
		if last != nil && o.Call-last.Call < int64(history.AccessLife/2) && c.calm(last.Call, o.Call) {
			c.find("grant", "an access token was asked for at %v, and another at %v", at(last.Call), at(o.Call))
		}
		last = o
	}
}

// subscribed is how long who listens is sure to hear that what he subscribed to has changed,
// which it does all the time.
const subscribed = int64(6 * time.Second)

// news: what a session heard, over all its connections, only grows, and who has subscribed
// hears of changes.
func (c *checker) news() {
	for i := range c.ops {
		o := &c.ops[i]
		if o.Do != history.Listen {
			continue
		}
		if o.Subscribed && o.Updates == 0 && o.Ended-o.Call > subscribed && c.calm(o.Call, o.Ended) {
			c.find("subscription", "%s; it has subscribed, and heard of no change", brief(o))
		}
		for at := 1; at < len(o.Steps); at++ {
			if o.Steps[at] <= o.Steps[at-1] {
				c.find("news", "%s; %d after %d, %d connections", brief(o), o.Steps[at], o.Steps[at-1], o.Hops)
			}
		}
	}
}

// steps that a stream reports when nothing of it is missed.
const steps = 12

// streams: progress in order, none twice. A node keeps only what must be answered
// and the answer: progress is missed while its client is away, and only then.
func (c *checker) streams() {
	known := make(map[string]bool) // ids of events
	for i := range c.ops {
		o := &c.ops[i]
		if o.Do != history.Stream {
			continue
		}
		for _, id := range o.Events {
			if known[id] {
				c.find("stream", "%s; two events have the id %q", brief(o), id)
			}
			known[id] = true
		}
		last, jumps := 0, 0
		for _, step := range o.Steps {
			if step <= last {
				c.find("stream", "%s; step %d after %d: %v, %d resumptions", brief(o), step, last, o.Steps, o.Hops)
			}
			if step > last+1 {
				jumps++
			}
			last = step
		}
		if o.End == history.OK && last < steps {
			jumps++
		}
		if jumps > o.Hops {
			c.find("stream", "%s; %v has more gaps than its %d resumptions", brief(o), o.Steps, o.Hops)
		}
	}
}
