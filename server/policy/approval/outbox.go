package approval

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/net/outbound"
	"github.com/mcpraft/mcpraft/server/policy/webhook"
)

// Pacing of notifications. A failed notification is repeated for as long as its approval is pending.
const (
	chatInterval = time.Second // Slack's limit for one URL
	maxParallel  = 8           // requests to a webhook whose last request succeeded

	firstRetry          = time.Second // doubles with each failure
	maxDeliveryPause    = 5 * time.Minute
	maxDestinationPause = 10 * time.Second // short, because it also delays new approvals
	maxRetryAfter       = time.Hour
)

// An outbox decides when each notification is sent. Its state is in the leader's memory, so a new
// leader repeats the notifications of an approval that has reached only some destinations.
type outbox struct {
	mu           sync.Mutex
	deliveries   map[deliveryKey]*delivery
	destinations map[string]*destination // by URL
	waiting      []*delivery             // not delivered at the last update
}

// A deliveryKey is equal for guardrails that share a notification.
type deliveryKey struct {
	approval                 record.ApprovalID
	address, format, signing string
}

// A delivery is the notification of one approval to one destination.
type delivery struct {
	approval record.Approval // immutable
	to       *receiver       // immutable

	backoff
	sending, done bool
	err           error
}

type destination struct {
	backoff
	sending int
	healthy bool
}

// A backoff holds the earliest time of the next request.
type backoff struct {
	at    time.Time
	pause time.Duration
}

func (b *backoff) delay(until time.Time) {
	if until.After(b.at) {
		b.at = until
	}
}

func (b *backoff) fail(now time.Time, limit time.Duration) {
	b.pause = min(max(2*b.pause, firstRetry), limit)
	b.delay(now.Add(b.pause))
}

func newOutbox() *outbox { return &outbox{destinations: make(map[string]*destination)} }

// update sets the approvals to announce. It returns those that have reached all their destinations,
// and the failure of the first approval that has one.
func (o *outbox) update(approvals []record.Approval, receivers map[string]*receiver) (announced []record.ApprovalID, failure error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	old := o.deliveries
	o.deliveries, o.waiting = make(map[deliveryKey]*delivery), nil
	for _, stored := range approvals {
		before := len(o.waiting)
		for _, name := range stored.Guardrails {
			to := receivers[name]
			if to == nil {
				continue
			}
			_, signing := to.NotifyCredentials()
			key := deliveryKey{stored.ID, to.address, cmp.Or(to.NotifyFormat, record.NotifyWebhook), signing}
			d := cmp.Or(o.deliveries[key], old[key])
			if d == nil {
				d = &delivery{approval: stored, to: to}
			}
			if o.deliveries[key] = d; !d.done {
				o.waiting, failure = append(o.waiting, d), cmp.Or(failure, d.err)
			}
		}
		if len(o.waiting) == before {
			announced = append(announced, stored.ID)
		}
	}
	return announced, failure
}

// start returns the deliveries to send now, and when to call it again. Pass each of them to finish.
func (o *outbox) start(now time.Time) (due []*delivery, next time.Time) {
	o.mu.Lock()
	defer o.mu.Unlock()
	maps.DeleteFunc(o.destinations, func(_ string, to *destination) bool { return to.sending == 0 && now.Sub(to.at) > maxDeliveryPause })
	// First attempts go first, so that a message that always fails cannot stop the others.
	slices.SortStableFunc(o.waiting, func(a, b *delivery) int { return cmp.Compare(a.pause, b.pause) })
	for _, d := range o.waiting {
		to := o.destinations[d.to.address]
		if to == nil {
			to = new(destination)
			o.destinations[d.to.address] = to
		}
		d.delay(to.at)
		switch {
		case d.sending, d.done:
		case d.at.After(now): // look again sooner, because a credential can get a new URL
			next = earliest(earliest(next, d.at), now.Add(maxDestinationPause))
		case to.sending == 0, to.sending < maxParallel && to.healthy && !d.to.NotifiesChat():
			to.sending++
			d.sending, due = true, append(due, d)
		}
	}
	return due, next
}

// finish records the outcome of a request.
func (o *outbox) finish(d *delivery, err error, now time.Time) {
	o.mu.Lock()
	defer o.mu.Unlock()
	to := o.destinations[d.to.address]
	to.sending--
	d.sending, d.done, to.healthy = false, err == nil, err == nil
	if to.delay(now); d.to.NotifiesChat() {
		to.delay(now.Add(chatInterval))
	}
	if err == nil {
		to.pause = 0
		return
	}
	d.err = fmt.Errorf("cannot notify the approvers of %v for guardrail %s: %w", d.approval.ID, d.to.name, err)
	if d.fail(now, maxDeliveryPause); !webhook.Rejected(err) {
		to.fail(now, maxDestinationPause)
	}
	if response, ok := errors.AsType[*webhook.StatusError](err); ok {
		to.delay(now.Add(outbound.RetryAfter(response.Header, maxRetryAfter)))
	}
}
