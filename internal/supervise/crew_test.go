package supervise

import (
	"slices"
	"sync"
	"testing"
	"testing/synctest"
)

func TestMapRunsConcurrentlyAndKeepsTheOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var started sync.WaitGroup
		started.Add(3)
		got := Map([]int{1, 2, 3}, func(n int) int {
			started.Done()
			started.Wait()
			return 10 * n
		})
		if !slices.Equal(got, []int{10, 20, 30}) {
			t.Errorf("the results are %v", got)
		}
	})
}
