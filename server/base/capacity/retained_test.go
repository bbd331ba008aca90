package capacity

import (
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"
)

func TestRetainedAgreesWithAList(t *testing.T) {
	type value struct {
		id       int
		user     User
		bytes    int64
		position *RetainedValue[int]
	}
	var retained Retained[int]
	var list []value // oldest first
	random := rand.New(rand.NewPCG(1, 2))
	for id := range 5000 {
		user := User{Subject: strconv.Itoa(random.IntN(12))}
		switch action := random.IntN(4); {
		case action < 2 || len(list) == 0:
			bytes := 1 + random.Int64N(1000)
			list = append(list, value{id, user, bytes, retained.Add(user, id, bytes)})
		case action == 2:
			i := random.IntN(len(list))
			retained.Remove(list[i].position)
			retained.Remove(list[i].position)
			list = slices.Delete(list, i, i+1)
		default:
			i := slices.IndexFunc(list, func(v value) bool { return v.user == user })
			got, ok := retained.PopOldest(user)
			if ok != (i >= 0) || ok && got != list[i].id {
				t.Fatalf("step %d: the oldest value of %v is %d, %t", id, user, got, ok)
			}
			if ok {
				list = slices.Delete(list, i, i+1)
			}
		}
		held := make(map[User]int64)
		var total, most int64
		for _, v := range list {
			held[v.user] += v.bytes
			total += v.bytes
			most = max(most, held[v.user])
		}
		largest, bytes := retained.Largest()
		if bytes != most || held[largest] != most || retained.Bytes() != total || len(retained.users) != len(held) {
			t.Fatalf("step %d: %v holds %d of %d bytes, want %d of %d", id, largest, bytes, retained.Bytes(), most, total)
		}
	}
}
