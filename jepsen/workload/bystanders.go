package workload

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/mcpraft/mcpraft/jepsen/history"
)

const (
	// maxResidents limits the users that StartBystanders creates until a process runs on the node.
	maxResidents = 20

	bystanderPause = 100 * time.Millisecond
	newcomerPause  = 300 * time.Millisecond
)

// Bystanders are the users who share a node with a process that uses up a resource.
type Bystanders struct {
	setup   *Setup
	out     *history.Writer
	node    string
	tenants []*Tenant

	stop    context.CancelFunc
	running sync.WaitGroup
	// leaveErr is the first failure to remove a new user. Read it after running has ended.
	leaveErr error
}

// StartBystanders starts three kinds of callers at node: a user of the HTTP upstream, a user whose
// process of TenantsAlias runs on node, and a series of new users of TenantsAlias. It records their
// calls in out. The caller must call [Bystanders.Stop].
func StartBystanders(ctx context.Context, s *Setup, out *history.Writer, node string) (*Bystanders, error) {
	b := &Bystanders{setup: s, out: out, node: node}
	resident, err := b.findResident(ctx)
	if err != nil {
		return nil, errors.Join(err, b.leave(ctx))
	}
	remote := NewTenant(s, history.HTTPBystander, node)
	remote.client.server = alias
	b.tenants = append(b.tenants, remote)

	// Stop ends only the pauses, so that it fails no call.
	var active context.Context
	active, b.stop = context.WithCancel(ctx)
	b.repeat(active, bystanderPause, func() { b.record(ctx, remote, history.Call) })
	b.repeat(active, bystanderPause, func() { b.record(ctx, resident, history.Append) })
	b.repeat(active, newcomerPause, func() { b.callAsNewUser(ctx) })
	return b, nil
}

// findResident returns a user whose home is on the node.
func (b *Bystanders) findResident(ctx context.Context) (*Tenant, error) {
	for range maxResidents {
		tenant := NewTenant(b.setup, history.StdioBystander, b.node)
		b.tenants = append(b.tenants, tenant)
		if _, err := tenant.AddNote(ctx); err != nil {
			return nil, err
		}
		home, err := tenant.Home(ctx)
		if err != nil {
			return nil, err
		}
		if home.Node == b.node {
			return tenant, nil
		}
	}
	return nil, fmt.Errorf("none of %d users got a home on %s", maxResidents, b.node)
}

func (b *Bystanders) repeat(ctx context.Context, pause time.Duration, step func()) {
	b.running.Go(func() {
		for ctx.Err() == nil {
			step()
			select {
			case <-time.After(pause):
			case <-ctx.Done():
			}
		}
	})
}

// callAsNewUser makes one first call. The user then leaves, so that the bystanders themselves do
// not use up the node's tasks.
func (b *Bystanders) callAsNewUser(ctx context.Context) {
	tenant := NewTenant(b.setup, history.NewBystander, b.node)
	b.record(ctx, tenant, history.Append)
	if err := tenant.Leave(ctx); b.leaveErr == nil {
		b.leaveErr = err
	}
}

// record makes one call, and adds it to the history as the operation do.
func (b *Bystanders) record(ctx context.Context, tenant *Tenant, do string) {
	client := &tenant.client
	client.out = b.out
	o := client.begin(b.node, do, tenant.nextKey())
	o.Value = tenant.Name()
	result, err := tenant.call(ctx, arguments{Key: o.Key}, &o)
	o.Result = result
	client.finish(&o, err)
}

// Stop waits for the calls in flight, and removes the users and their files.
func (b *Bystanders) Stop(ctx context.Context) error {
	b.stop()
	b.running.Wait()
	return errors.Join(b.leaveErr, b.leave(ctx))
}

func (b *Bystanders) leave(ctx context.Context) error {
	var errs []error
	for _, tenant := range b.tenants {
		errs = append(errs, tenant.Leave(ctx))
	}
	return errors.Join(errs...)
}
