package blobtest

import (
	"bytes"
	"cmp"
	"context"
	"io"
	"iter"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/storage/blob"
	"github.com/mcpraft/mcpraft/internal/wait"
)

// An Op identifies the Store method to which a Fault applies.
type Op string

const (
	Put    Op = "put"
	Get    Op = "get"
	Stat   Op = "stat"
	List   Op = "list"
	Delete Op = "delete"
)

// A Fault describes a failure to inject.
type Fault struct {
	Op     Op            // "" means any
	Prefix string        // matched against the object name, or the prefix argument of List
	After  int64         // bytes (Put, Get) or names (List) to transfer before Err
	Delay  time.Duration // applied first; interrupted by the context
	Err    error         // if nil, only the delay applies
	Count  int           // number of calls to affect; 0 means all
}

// Errors that imitate common S3 failures.
var (
	ErrForbidden = fault.New(fault.Forbidden, "memory: access denied").WithHint("grant the permission")
	ErrBusy      = fault.New(fault.Overloaded, "memory: slow down")
	ErrBroken    = fault.New(fault.Unreachable, "memory: connection reset by peer")
)

// Memory is an in-memory Store. It may be used in a synctest bubble.
type Memory struct {
	mu      sync.Mutex
	objects map[string]object
	deleted map[string]object // deleted objects, for stale listings
	faults  []*Fault
	stale   time.Duration
}

type object struct {
	data            []byte
	stored, deleted time.Time
}

// NewMemory returns an empty store.
func NewMemory() *Memory {
	return &Memory{objects: map[string]object{}, deleted: map[string]object{}}
}

// Inject adds a fault. A call triggers the first fault that matches it.
func (m *Memory) Inject(f Fault) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.faults = append(m.faults, &f)
}

// Heal removes all faults and disables stale listings.
func (m *Memory) Heal() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.faults, m.stale = nil, 0
}

// StaleLists makes List return the objects that existed d ago.
func (m *Memory) StaleLists(d time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.stale = d
}

// Names returns the sorted names of all objects. It bypasses faults.
func (m *Memory) Names() []string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Sorted(maps.Keys(m.objects))
}

// Bytes returns the content of an object, or nil if it does not exist. It bypasses faults.
func (m *Memory) Bytes(name string) []byte {
	m.mu.Lock()
	defer m.mu.Unlock()
	return bytes.Clone(m.objects[name].data)
}

// Set stores an object, or removes it if data is nil. It bypasses faults.
func (m *Memory) Set(name string, data []byte) {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.objects, name)
	if data != nil {
		m.objects[name] = object{data: bytes.Clone(data), stored: time.Now()}
	}
}

// String returns "memory".
func (m *Memory) String() string { return "memory" }

// injectFault applies the first matching fault. It returns an immediate failure as err. For a
// deferred failure, it returns the error as later and the number of bytes to transfer first as
// after.
func (m *Memory) injectFault(ctx context.Context, op Op, name string) (after int64, later, err error) {
	f := m.next(op, name)
	if f == nil {
		return 0, nil, ctx.Err()
	}
	if f.Delay > 0 {
		_ = wait.Sleep(ctx, f.Delay)
	}
	if err := ctx.Err(); err != nil || f.After == 0 {
		return 0, nil, cmp.Or(err, f.Err)
	}
	return f.After, f.Err, nil
}

func (m *Memory) next(op Op, name string) *Fault {
	m.mu.Lock()
	defer m.mu.Unlock()
	for i, f := range m.faults {
		if f.Op != "" && f.Op != op || !strings.HasPrefix(name, f.Prefix) {
			continue
		}
		if f.Count == 1 {
			m.faults = slices.Delete(m.faults, i, i+1)
		} else if f.Count > 1 {
			f.Count--
		}
		return new(*f)
	}
	return nil
}

// Put implements blob.Store.
func (m *Memory) Put(ctx context.Context, name string, body io.Reader, when blob.Condition) error {
	if err := blob.ValidName(name); err != nil {
		return err
	}
	after, later, err := m.injectFault(ctx, Put, name)
	if err != nil {
		return err
	}
	if later != nil {
		if _, err := io.CopyN(io.Discard, body, after); err != nil && err != io.EOF {
			return err
		}
		return later
	}
	data, err := io.ReadAll(body)
	if err := cmp.Or(err, ctx.Err()); err != nil {
		return err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if _, there := m.objects[name]; there && when == blob.IfAbsent {
		return fault.New(fault.Conflict, "memory has an object %s already", name)
	}
	m.objects[name] = object{data: data, stored: time.Now()}
	return nil
}

func (m *Memory) find(name string) (object, error) {
	if err := blob.ValidName(name); err != nil {
		return object{}, err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	o, ok := m.objects[name]
	if !ok {
		return o, fault.New(fault.NotFound, "memory has no object %s", name)
	}
	return o, nil
}

// Get implements blob.Store.
func (m *Memory) Get(ctx context.Context, name string, r blob.Range) (io.ReadCloser, error) {
	after, later, err := m.injectFault(ctx, Get, name)
	if err != nil {
		return nil, err
	}
	o, err := m.find(name)
	if err != nil {
		return nil, err
	}
	data := o.data[min(r.Offset, int64(len(o.data))):]
	if r.Length > 0 {
		data = data[:min(r.Length, int64(len(data)))]
	}
	body := io.Reader(bytes.NewReader(data))
	if later != nil {
		body = io.MultiReader(bytes.NewReader(data[:min(after, int64(len(data)))]), failing{later})
	}
	return io.NopCloser(body), nil
}

type failing struct{ err error }

func (f failing) Read([]byte) (int, error) { return 0, f.err }

// Stat implements blob.Store.
func (m *Memory) Stat(ctx context.Context, name string) (blob.Info, error) {
	if _, _, err := m.injectFault(ctx, Stat, name); err != nil {
		return blob.Info{}, err
	}
	o, err := m.find(name)
	if err != nil {
		return blob.Info{}, err
	}
	return blob.Info{Name: name, Size: int64(len(o.data)), Modified: o.stored}, nil
}

// List implements blob.Store.
func (m *Memory) List(ctx context.Context, prefix, after string) iter.Seq2[blob.Info, error] {
	return func(yield func(blob.Info, error) bool) {
		limit, later, err := m.injectFault(ctx, List, prefix)
		if err != nil {
			yield(blob.Info{}, err)
			return
		}
		for i, info := range m.list(prefix, after) {
			if later != nil && int64(i) == limit {
				break
			}
			if !yield(info, nil) {
				return
			}
		}
		if err := cmp.Or(ctx.Err(), later); err != nil {
			yield(blob.Info{}, err)
		}
	}
}

func (m *Memory) list(prefix, after string) []blob.Info {
	m.mu.Lock()
	defer m.mu.Unlock()
	then := time.Now().Add(-m.stale)
	seen := map[string]object{}
	for name, o := range m.deleted {
		if o.deleted.After(then) {
			seen[name] = o
		}
	}
	for name, o := range m.objects {
		if !o.stored.After(then) {
			seen[name] = o
		}
	}
	var list []blob.Info
	for _, name := range slices.Sorted(maps.Keys(seen)) {
		if strings.HasPrefix(name, prefix) && name > after {
			list = append(list, blob.Info{Name: name, Size: int64(len(seen[name].data)), Modified: seen[name].stored})
		}
	}
	return list
}

// Delete implements blob.Store.
func (m *Memory) Delete(ctx context.Context, name string) error {
	if err := blob.ValidName(name); err != nil {
		return err
	}
	if _, _, err := m.injectFault(ctx, Delete, name); err != nil {
		return err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if o, ok := m.objects[name]; ok {
		o.deleted = time.Now()
		m.deleted[name] = o
		delete(m.objects, name)
	}
	return nil
}
