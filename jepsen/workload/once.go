package workload

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/jepsen/history"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// counterPrefix is what counters are called.
const counterPrefix = "count-"

// counters change with time, as the keys of the registry do.
const counters = 30 * time.Second

// RetryLimit is how long a request is sent again and again until it is answered.
const RetryLimit = 30 * time.Second

// remembered is after how many requests a client becomes another principal: a cluster
// keeps 10,000 Idempotency-Keys of one for a day, and refuses more.
const remembered = 9_000

// once raises a counter by one, by compare-and-set under an Idempotency-Key. It
// sends the same request to one node after the other until it is answered, and often
// once more, as a client whose answer was lost would. Every answer must be the same,
// and the counter must have been raised once.
func (c *Client) once(ctx context.Context) {
	if c.count > 0 && c.count%remembered == 0 {
		_ = c.identify(ctx, fmt.Sprint("jepsen-", c.name, "-", c.count)) // without a leader it stays who it is, and is refused at worst
	}
	key := fmt.Sprint(counterPrefix, c.Clock.Now()/int64(counters))
	node := c.node()
	e, err := c.find(node, key, adminapi.ReadOptions{Consistency: adminapi.Linearizable})
	if err != nil && fault.Of(err) != fault.NotFound {
		return
	}
	number, _, _ := strings.Cut(e.Location, ":")
	n, _ := strconv.Atoi(number) // "" is 0
	value := fmt.Sprintf("%d:%s", n+1, c.value())
	request := "once-" + c.name + "-" + strconv.Itoa(c.count)
	answered := c.raise(history.Increment, node, key, e, value, request)
	for end := time.Now().Add(RetryLimit); !answered && time.Now().Before(end); {
		c.rest(context.Background(), 20*time.Millisecond)
		node = c.others(node)[0]
		answered = c.raise(history.Retry, node, key, e, value, request)
	}
	for _, other := range c.others(node) {
		if !answered || c.rng.IntN(2) == 0 {
			return
		}
		c.raise(history.Retry, other, key, e, value, request)
	}
	if c.rng.IntN(10) == 0 {
		c.raise(history.Misuse, c.node(), key, e, value+"-other", request)
	}
}

// raise sends the increment and reports whether it was answered.
func (c *Client) raise(do, node, key string, from adminapi.Entry, value, request string) bool {
	o := c.begin(node, do, key)
	o.Value, o.Expect, o.IfRevision, o.Request = value, from.Location, from.Revision, request
	ctx, cancel := c.patience()
	defer cancel()
	r := &adminapi.RegisterRequest{Type: entryType, Key: key, Location: value}
	r.IfMatch, r.IdempotencyKey = from.Revision, request
	receipt, info, err := c.admin[node].Register(ctx, r)
	c.changed(&o, receipt, info, err)
	return o.Return != 0
}
