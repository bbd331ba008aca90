package capacity

import "container/heap"

// Retained orders the values that a store retains for users, so that a full store can evict the oldest value of
// the user who holds the most bytes. Each operation takes logarithmic time in the number of users, regardless of
// the number of values. The zero value is empty. It is not safe for concurrent use.
type Retained[T any] struct {
	users   map[User]*userValues[T]
	largest userHeap[T]
	bytes   int64
}

// A RetainedValue is the position of one value in a Retained.
type RetainedValue[T any] struct {
	value      T
	bytes      int64
	user       *userValues[T] // nil after the removal
	prev, next *RetainedValue[T]
}

// userValues holds the values of a user who has at least one.
type userValues[T any] struct {
	user   User
	bytes  int64
	values RetainedValue[T] // the root of a ring, oldest first
	index  int              // in Retained.largest
}

// Bytes returns the size of all values.
func (r *Retained[T]) Bytes() int64 { return r.bytes }

// Add adds the newest value of user.
func (r *Retained[T]) Add(user User, value T, bytes int64) *RetainedValue[T] {
	u := r.users[user]
	if u == nil {
		u = r.addUser(user)
	}
	v := &RetainedValue[T]{value: value, bytes: bytes, user: u, prev: u.values.prev, next: &u.values}
	v.prev.next = v
	v.next.prev = v
	u.bytes += bytes
	r.bytes += bytes
	heap.Fix(&r.largest, u.index)
	return v
}

func (r *Retained[T]) addUser(user User) *userValues[T] {
	if r.users == nil {
		r.users = make(map[User]*userValues[T])
	}
	u := &userValues[T]{user: user}
	u.values.prev = &u.values
	u.values.next = &u.values
	r.users[user] = u
	heap.Push(&r.largest, u)
	return u
}

// Remove removes v, which r has returned. It does nothing if v is nil or has been removed.
func (r *Retained[T]) Remove(v *RetainedValue[T]) {
	if v == nil || v.user == nil {
		return
	}
	u := v.user
	v.prev.next = v.next
	v.next.prev = v.prev
	u.bytes -= v.bytes
	r.bytes -= v.bytes
	*v = RetainedValue[T]{}
	if u.values.next == &u.values {
		heap.Remove(&r.largest, u.index)
		delete(r.users, u.user)
	} else {
		heap.Fix(&r.largest, u.index)
	}
}

// Largest returns the user who holds the most bytes. bytes is 0 if r is empty.
func (r *Retained[T]) Largest() (user User, bytes int64) {
	if len(r.largest) == 0 {
		return User{}, 0
	}
	return r.largest[0].user, r.largest[0].bytes
}

// PopOldest removes the oldest value of user. ok is false if the user has none.
func (r *Retained[T]) PopOldest(user User) (value T, ok bool) {
	u := r.users[user]
	if u == nil {
		return value, false
	}
	oldest := u.values.next
	value = oldest.value
	r.Remove(oldest)
	return value, true
}

// A userHeap implements heap.Interface, with the user who holds the most bytes first.
type userHeap[T any] []*userValues[T]

func (h *userHeap[T]) Len() int           { return len(*h) }
func (h *userHeap[T]) Less(i, j int) bool { return (*h)[i].bytes > (*h)[j].bytes }

func (h *userHeap[T]) Swap(i, j int) {
	users := *h
	users[i], users[j] = users[j], users[i]
	users[i].index = i
	users[j].index = j
}

func (h *userHeap[T]) Push(x any) {
	u := x.(*userValues[T])
	u.index = len(*h)
	*h = append(*h, u)
}

func (h *userHeap[T]) Pop() any {
	users := *h
	last := len(users) - 1
	u := users[last]
	users[last] = nil
	*h = users[:last]
	return u
}
